/** A replication cluster whose rows a test places directly, and whose lists report what they cost. */
import { keyAfter, utf8Decode, utf8Encode } from "../../src/core/base/bytes.ts";
import { partitionOf } from "../../src/core/base/key.ts";
import { successorOfPrefix } from "../../src/core/base/key-range.ts";
import { bytesOfValue } from "../../src/core/records/large-value.ts";
import type { CausalRecord } from "../../src/core/records/version.ts";
import { DeadRuns } from "../../src/replication/replica/dead-runs.ts";
import type { Failure, ListRequest } from "../../src/replication/replica/requests.ts";
import { dotOf, siblingOf } from "./arbitraries.ts";
import { type FakeNode, ReplicationCluster } from "./replication-cluster.ts";

const DELETED = { deleted: true, contentType: "" };

export interface Listed {
  /** The names on each page. */
  readonly pages: readonly (readonly string[])[];
  /** The values that came with the scans, by name. */
  readonly carried: ReadonlyMap<string, string>;
  readonly failure: Failure | null;
  readonly scans: number;
  readonly continuations: number;
  readonly rows: number;
}

export interface Counted extends Pick<Listed, "failure" | "rows"> {
  readonly count: number;
  readonly pages: number;
  readonly tallies: number;
}

export interface ListOptions extends Partial<ListRequest> {
  readonly at?: FakeNode;
  readonly prefix?: string;
  readonly pagesMax?: number;
}

/** Three regions of equal size, whose nodes alternate in round-trip time. */
export function threeRegions(nodes: number): string[] {
  return Array.from({ length: nodes }, (_, i) => ["eu", "us", "ap"][i % 3] ?? "");
}

export class ListCluster extends ReplicationCluster {
  /** The owners that serve reads of the key. */
  ownersOf(name: string): FakeNode[] {
    const layout = this.node(0).replication.membership.layout();
    if (layout === undefined) throw new Error("no layout");
    const partition = partitionOf(this.key(name).hash, layout.partitions);
    const { reads } = layout.owners(this.namespace.policy, partition);
    return this.nodes.filter(({ id }) => reads.includes(id));
  }

  /** A higher `version` supersedes a lower one. The value is the name and the version. */
  place(name: string, isLive = true, nodes = this.ownersOf(name), version = 1): void {
    const dot = dotOf(1, 0, version);
    const value = utf8Encode(isLive ? `${name} ${version}` : "");
    const valueHash = this.node(0).replication.env.hasher.hash64(value);
    const content = { value, valueBytes: value.length, valueHash, ...(!isLive && DELETED) };
    const record = { context: [dot], siblings: [siblingOf(dot, content)] };
    this.placeRecord(name, record, nodes);
  }

  placeRecord(name: string, record: CausalRecord, nodes = this.ownersOf(name)): void {
    const key = this.key(name);
    for (const { store, replication } of nodes) {
      store.rows.set(key.id, { key, record, minted: null, sequence: 0 });
      replication.deadRuns.exclude(key);
    }
  }

  /** Every node remembers runs of this many dead rows, and at most `runsMax` of them. */
  forceDeadRuns(rows: number, runsMax?: number): void {
    for (const { replication, store } of this.nodes) {
      Object.assign(replication, { deadRuns: new DeadRuns(store, rows, runsMax) });
    }
  }

  forceQuota(listQuotaRows: number): void {
    for (const { replication } of this.nodes) Object.assign(replication, { listQuotaRows });
  }

  /** These nodes refuse connections. Gossip has not noticed it. */
  kill(...nodes: readonly FakeNode[]): void {
    this.drop = (_from, to) => (nodes.some(({ id }) => id === to) ? "refuse" : "deliver");
  }

  /** Follows the cursor of a count to its end. `rows` is the number of rows that were merged. */
  async count(options: ListOptions = {}): Promise<Counted> {
    const { at = this.node(0), prefix = "", ...terms } = options;
    const { counters } = at.replication;
    const before = { ...counters };
    let start = utf8Encode(prefix);
    const range = { namespace: this.namespace, end: successorOfPrefix(start) };
    const request = { ...range, conflict: "majority", timeoutMs: 5_000, session: null } as const;
    for (let count = 0, pages = 1; ; pages++) {
      const page = await this.settle(at.coordinator.count({ ...request, ...terms, start }));
      if (page.status === "ok") count += page.count;
      if (page.status === "ok" && page.lastKey !== null) {
        start = keyAfter(page.lastKey);
        continue;
      }
      const rows = counters.listRows - before.listRows;
      const tallies = counters.listTallies - before.listTallies;
      return { count, pages, rows, tallies, failure: page.status === "ok" ? null : page };
    }
  }

  /** Follows the cursor until the list is complete, has failed, or has `pagesMax` pages. */
  async list(options: ListOptions = {}): Promise<Listed> {
    const { at = this.node(0), prefix = "", pagesMax = 1000, ...terms } = options;
    const { counters } = at.replication;
    const before = { ...counters };
    const start = utf8Encode(prefix);
    let request: ListRequest = {
      namespace: this.namespace,
      start,
      end: successorOfPrefix(start),
      reverse: false,
      limit: 1000,
      conflict: "majority",
      timeoutMs: 5_000,
      session: null,
      ...terms,
    };
    const pages: string[][] = [];
    const carried = new Map<string, string>();
    let failure: Failure | null = null;
    while (pages.length < pagesMax) {
      const page = await this.settle(at.coordinator.list(request));
      if (page.status !== "ok") {
        failure = page;
        break;
      }
      pages.push(page.keys.map(({ name }) => name));
      for (const { name, found } of page.keys) {
        if (found)
          carried.set(name, found.chosen.map((one) => utf8Decode(bytesOfValue(one))).join());
      }
      const { lastKey } = page;
      if (lastKey === null) break;
      request = {
        ...request,
        ...(request.reverse ? { end: lastKey } : { start: keyAfter(lastKey) }),
      };
    }
    return {
      pages,
      carried,
      failure,
      scans: counters.listScans - before.listScans,
      continuations: counters.listContinuations - before.listContinuations,
      rows: counters.listRows - before.listRows,
    };
  }
}
