/** Requests to the counter `k` of a replication cluster whose namespace holds counters. */
import type { ChangeOutcome, ChangeRequest } from "../../src/replication/replica/requests.ts";
import type { FakeNode, PutOptions, ReplicationCluster } from "./replication-cluster.ts";

export const WINDOW_MS = 60_000;
export const COUNTERS = { kind: { kind: "counters", windowSeconds: WINDOW_MS / 1000 } } as const;
export const ONE = { consistency: { level: "one" } } as const;
export const ALL = { consistency: { level: "all" } } as const;

export class Counter {
  readonly #cluster: ReplicationCluster;

  constructor(cluster: ReplicationCluster) {
    this.#cluster = cluster;
  }

  begin(at: FakeNode, by: number, options: Partial<ChangeRequest> = {}): Promise<ChangeOutcome> {
    const { content: _, ...terms } = this.#cluster.putRequest("k", "");
    const change = { op: "add", by, min: null, max: null, expiresAtMs: 0 } as const;
    return at.coordinator.change({ ...terms, change, ...options });
  }

  /** The sum, or the status of a failure. Its messages have arrived when it returns. */
  async add(at: FakeNode, by: number, options: Partial<ChangeRequest> = {}) {
    const outcome = await this.#cluster.settle(this.begin(at, by, options));
    await this.pass(10);
    return outcome.status === "added" ? outcome.value : outcome.status;
  }

  async delete(at: FakeNode, options: PutOptions = {}): Promise<string> {
    const tombstone = { deleted: true, contentType: "", ...options };
    const { status } = await this.#cluster.put(this.#cluster.nodes.indexOf(at), "k", "", tombstone);
    await this.pass(10);
    return status;
  }

  /** The text, null if the key is absent, or the status of a failure. */
  async get(at: FakeNode, options: Parameters<ReplicationCluster["get"]>[2] = {}) {
    const outcome = await this.#cluster.get(this.#cluster.nodes.indexOf(at), "k", options);
    if (outcome.status !== "ok") return outcome.status;
    const value = outcome.chosen[0]?.value;
    return value instanceof Uint8Array ? new TextDecoder().decode(value) : null;
  }

  /** The numbers in the node's row, sorted. */
  held({ store }: FakeNode): number[] {
    const siblings = store.rows.get(this.#cluster.key("k").id)?.record.siblings ?? [];
    return siblings.map(({ metadata }) => Number(metadata)).sort((a, b) => a - b);
  }

  pass(ms: number): Promise<void> {
    return this.#cluster.clock.run(this.#cluster.clock.monotonicMs() + ms);
  }

  nextWindow(): Promise<void> {
    return this.pass(WINDOW_MS - (this.#cluster.clock.wallMs() % WINDOW_MS));
  }
}
