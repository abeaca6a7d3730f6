/** Collects the request counters and round-trip times of all members, for a client that can reach only one node. */
import type { NodeId } from "../core/base/ids.ts";
import type { Clock } from "../env/clock.ts";
import type { ClusterOptions } from "./layout/cluster-options.ts";
import { askMember, type Silence } from "./members/ask-member.ts";
import { KNOWN_MEMBERS_MAX, TRAFFIC_ITEMS_MAX } from "./members/cluster-limits.ts";
import type { MemberStatus, Membership } from "./members/membership.ts";
import { controlMessage, serve } from "./peers/wire/control-message.ts";
import type { MessageHandlers } from "./peers/wire/peer-channel.ts";
import {
  count,
  list,
  noFields,
  number,
  struct,
  text,
  wireStruct,
} from "./peers/wire/wire-struct.ts";
import { SharedRun } from "./shared-run.ts";

/** Totals since the process started. */
export interface RequestTotals {
  /** Upper bounds of the latency buckets. One more bucket holds the slower requests. */
  readonly boundsMs: readonly number[];
  /** Only those that were ever requested. */
  readonly operations: readonly {
    readonly name: string;
    readonly clientErrors: number;
    readonly serverErrors: number;
    /** Requests per latency bucket, not cumulative. */
    readonly buckets: readonly number[];
  }[];
}

export interface Traffic extends RequestTotals {
  readonly incarnation: number;
  /** The time over which the totals were counted, by the node's monotonic clock. */
  readonly uptimeMs: number;
  /** The median over the region's other members that are up. A region without a measurement is left out. */
  readonly roundTrips: readonly { readonly region: string; readonly ms: number }[];
}

const name = text(63);
const numbers = list(number(0), TRAFFIC_ITEMS_MAX);

export const TRAFFIC = controlMessage({
  id: 80,
  name: "traffic",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  request: noFields,
  response: wireStruct<Traffic>({
    incarnation: count,
    uptimeMs: count,
    boundsMs: numbers,
    operations: list(
      struct({ name, clientErrors: count, serverErrors: count, buckets: numbers }),
      TRAFFIC_ITEMS_MAX,
    ),
    roundTrips: list(struct({ region: name, ms: number(0) }), KNOWN_MEMBERS_MAX),
  }),
});

export type MemberTraffic = { readonly id: NodeId; readonly region: string } & (
  | ({ readonly status: "ok" } & Traffic)
  | { readonly status: Silence }
);

interface TrafficOptions extends Pick<ClusterOptions, "channel" | "incarnation" | "roundTripMs"> {
  readonly clock: Clock;
  readonly membership: Pick<Membership, "self" | "members">;
  readonly totals: () => RequestTotals;
}

export class TrafficPoll {
  readonly handlers: MessageHandlers = [serve(TRAFFIC, () => this.#own())];
  readonly #options: TrafficOptions;
  readonly #startedMs: number;
  /** However many clients ask, each peer has at most one message in flight. */
  readonly #run = new SharedRun(async () => {
    const members = this.#options.membership.members();
    this.#newest = await Promise.all(members.map((member) => this.#ask(member)));
  });
  #newest: readonly MemberTraffic[] = [];

  constructor(options: TrafficOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
  }

  /** One entry for each member. Never rejects. */
  async ofMembers(): Promise<readonly MemberTraffic[]> {
    await this.#run.ask();
    return this.#newest;
  }

  async #ask({ id, region, state }: MemberStatus): Promise<MemberTraffic> {
    const { channel, membership } = this.#options;
    if (id === membership.self) return { id, region, status: "ok", ...this.#own() };
    const traffic = await askMember(channel, { id, state }, TRAFFIC, undefined);
    if (typeof traffic === "string") return { id, region, status: traffic };
    return { id, region, status: "ok", ...traffic };
  }

  #own(): Traffic {
    const { clock, incarnation, totals } = this.#options;
    const uptimeMs = Math.round(clock.monotonicMs() - this.#startedMs);
    return { incarnation, uptimeMs, ...totals(), roundTrips: this.#roundTrips() };
  }

  #roundTrips(): Traffic["roundTrips"] {
    const { membership, roundTripMs } = this.#options;
    const byRegion = new Map<string, number[]>();
    for (const { id, region, state } of membership.members()) {
      const ms = id === membership.self || state !== "up" ? undefined : roundTripMs(id);
      if (ms !== undefined) byRegion.set(region, [...(byRegion.get(region) ?? []), ms]);
    }
    return [...byRegion].map(([region, times]) => {
      const median = times.sort((a, b) => a - b)[(times.length - 1) >> 1] ?? 0;
      return { region, ms: Math.round(median * 100) / 100 };
    });
  }
}
