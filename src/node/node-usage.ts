/** Joins the sizes of storage and the counts of the service: for peers, for quotas and for `/metrics`. */
import type { Cluster } from "../cluster/cluster.ts";
import type { PeerChannel } from "../cluster/peers/wire/peer-channel.ts";
import type { MemberUsage, UsageRequest } from "../cluster/usage/usage-messages.ts";
import { counterOf, type NamespaceUsage, UsagePoll } from "../cluster/usage/usage-poll.ts";
import type { NamespaceId } from "../core/base/ids.ts";
import { QUOTA_POLL_MS } from "../core/base/limits.ts";
import type { Metric } from "../core/base/metrics.ts";
import { nextTurn, type Worker } from "../env/worker.ts";
import type { Replication } from "../replication/replica/context.ts";
import type { Service } from "../service/service.ts";
import type { NamespaceSize, NamespaceSizes } from "../storage/rows/namespace-sizes.ts";
import type { Late } from "./late.ts";
import { UsageMetrics } from "./usage-metrics.ts";

/** Storage has a count for each namespace and partition. This many are added up in one turn, in some milliseconds. */
const COUNTS_PER_TURN = 65_536;

interface Parts {
  readonly cluster: Cluster;
  readonly client: PeerChannel;
  readonly store: { readonly sizes: NamespaceSizes };
  readonly replication: Pick<Replication, "clock" | "env" | "may">;
  readonly service: Late<Service>;
}

export class NodeUsage implements Worker {
  readonly name = "usage";
  readonly poll: UsagePoll;
  readonly #parts: Parts;
  readonly #metrics = new UsageMetrics();
  /** Of the namespaces with a quota, as of the last poll. */
  #polled = new Map<NamespaceId, NamespaceUsage>();
  /** For `/metrics`, which cannot wait: sizes that take more than one turn are those of the previous scrape. */
  readonly #shown = new Map<NamespaceId, NamespaceSize>();
  #isRefreshing = false;

  constructor(parts: Parts) {
    this.#parts = parts;
    const { client, cluster, service } = parts;
    const local = {
      usage: (request: UsageRequest) => this.#own(request),
      hotSpots: () => service.get().limiter.hotSpots(),
    };
    this.poll = new UsagePoll({ channel: client, membership: cluster, local });
  }

  /** At least this much, in the whole cluster. 0 while it is unknown. */
  usedBytes(namespace: NamespaceId): number {
    return this.#polled.get(namespace)?.bytes ?? 0;
  }

  /** Whether its live and expired bytes together are above its quota. */
  isOverQuota(namespace: NamespaceId): boolean {
    const { bytes = 0, expiredBytes = 0 } = this.#polled.get(namespace) ?? {};
    const { bytesMax } = this.#parts.cluster.settings.get(namespace);
    return bytesMax !== null && expiredBytes > 0 && bytes + expiredBytes > bytesMax;
  }

  async step(): Promise<number> {
    const { cluster, replication, service } = this.#parts;
    service.get().limiter.tick();
    while (this.#expire()) await nextTurn(replication.env.clock);
    const layout = cluster.layout();
    const limited = (layout?.document.namespaces ?? []).filter(
      ({ id }) => cluster.settings.get(id).bytesMax !== null,
    );
    const usage = layout && limited.length > 0 ? await this.poll.usage(layout, limited) : null;
    this.#polled = new Map(usage?.namespaces.map((one) => [one.entry.id, one]));
    return QUOTA_POLL_MS;
  }

  /** The sizes are this node's share, so that their sum over all nodes is one copy. */
  collect(): Metric[] {
    const { cluster, service } = this.#parts;
    const { members = [], namespaces = [] } = cluster.layout()?.document ?? {};
    const excluded = members.map(({ id }) => id).filter((id) => cluster.liveness(id) === "down");
    if (!this.#isRefreshing) void this.#refresh({ namespaces: null, excluded });
    return this.#metrics.collect(
      namespaces.map(({ id, name }) => ({
        id,
        name,
        size: this.#shown.get(id),
        totals: service.get().limiter.totals(id),
        bytesMax: cluster.settings.get(id).bytesMax,
      })),
    );
  }

  async #refresh(request: UsageRequest): Promise<void> {
    const layout = this.#parts.cluster.layout();
    for (const id of this.#shown.keys()) if (!layout?.namespaceById(id)) this.#shown.delete(id);
    this.#isRefreshing = true;
    await this.#own(request, this.#shown);
    this.#isRefreshing = false;
  }

  /** Never rejects. `sizes` gets each size as soon as it is known. */
  async #own(
    { namespaces, excluded }: UsageRequest,
    sizes?: Map<NamespaceId, NamespaceSize>,
  ): Promise<MemberUsage> {
    const { cluster, store, replication, service } = this.#parts;
    const layout = cluster.layout();
    if (layout === undefined) return { hasSizes: false, rows: [] };
    this.#expire();
    const { env, may } = replication;
    const mayCount = (): boolean =>
      store.sizes.isCounted && may.showRows && may.countForScans && may.showAsAll;
    const hasSizes = mayCount();
    const entries =
      namespaces?.flatMap((id) => layout.namespaceById(id as NamespaceId) ?? []) ??
      layout.document.namespaces;
    const rows: MemberUsage["rows"][number][] = [];
    let counts = 0;
    for (const entry of entries) {
      if (counts >= COUNTS_PER_TURN) {
        counts = 0;
        await nextTurn(env.clock);
        if (hasSizes && !mayCount()) return this.#own({ namespaces, excluded }, sizes);
      }
      const size = store.sizes.of(entry.id, (partition) => {
        counts++;
        return hasSizes && counterOf(layout, entry, partition, excluded) === cluster.self;
      });
      sizes?.set(entry.id, size);
      const perSecond = service.get().limiter.perSecond(entry.id);
      const isIdle = Object.values({ ...size, ...perSecond }).every((figure) => figure === 0);
      if (!isIdle) rows.push({ namespace: entry.id, ...size, perSecond });
    }
    return { hasSizes, rows };
  }

  #expire(): boolean {
    const { store, replication } = this.#parts;
    return store.sizes.expire(replication.clock.nowForExpiryMs());
  }
}
