/** A ReplicationCluster whose namespace is atomic. */
import type { Change } from "../../src/core/atomic/operations.ts";
import type { Counters } from "../../src/replication/replica/metrics.ts";
import type { ChangeOutcome, ChangeRequest } from "../../src/replication/replica/requests.ts";
import { routeOf } from "../../src/replication/routing/route.ts";
import { ReplicationCluster } from "./replication-cluster.ts";

export const KEY = "key";
const ADD_ONE: Change = { op: "add", by: 1, min: null, max: null, expiresAtMs: 0 };

export class AtomicCluster extends ReplicationCluster {
  constructor(nodes = 3, ...rest: Partial<Tail<ConstructorParameters<typeof ReplicationCluster>>>) {
    super(new Array<string>(nodes).fill("eu"), rest[0], { ...rest[1], kind: { kind: "atomic" } });
  }

  /** The indexes of KEY's owners in ring order, followed by those of the other nodes. */
  get order(): [number, number, number, ...number[]] {
    const layout = this.node(0).replication.membership.layout();
    const owners = layout === undefined ? [] : (routeOf(layout, this.key(KEY))?.owners.all ?? []);
    const ids = this.nodes.map(({ id }) => id);
    const all = [...new Set([...owners, ...ids])].map((id) => ids.indexOf(id));
    return all as [number, number, number];
  }

  /** Gives the disks room, which a folded write needs, and tells each node the others' generations, as gossip would. */
  makeHealthy(): this {
    for (const { store, replication } of this.nodes) {
      store.isTight = false;
      for (const other of this.nodes)
        replication.actors.learn(other.id, other.replication.actors.own);
    }
    return this;
  }

  /** Starts a change of KEY, by default an add of 1. */
  begin(at: number, options: Partial<ChangeRequest> = {}): Promise<ChangeOutcome> {
    const { content: _, ...terms } = this.putRequest(KEY, "");
    return this.node(at).coordinator.change({ ...terms, change: ADD_ONE, ...options });
  }

  change(at: number, options: Partial<ChangeRequest> = {}): Promise<ChangeOutcome> {
    return this.settle(this.begin(at, options));
  }

  /** KEY's value as text, null if it is absent, or the status of a failure. */
  async text(at: number): Promise<string | null> {
    const outcome = await this.get(at, KEY);
    if (outcome.status !== "ok") return outcome.status;
    const value = outcome.chosen[0]?.value;
    return value instanceof Uint8Array ? new TextDecoder().decode(value) : null;
  }

  total(name: keyof Counters): number {
    return this.nodes.reduce((sum, { replication }) => sum + replication.counters[name], 0);
  }

  /** The rounds and forwards of all nodes while `act` runs. */
  async costOf(act: () => Promise<unknown>): Promise<string> {
    const names = ["Forwarded", "Reads", "Prepares", "Writes"] as const;
    const before = names.map((name) => this.total(`atomic${name}`));
    await act();
    await this.pass(10);
    const counts = names.map((name, i) => [this.total(`atomic${name}`) - (before[i] ?? 0), name]);
    return counts.flatMap((pair) => (pair[0] === 0 ? [] : pair.join(" ").toLowerCase())).join(", ");
  }

  pass(ms: number): Promise<void> {
    return this.clock.run(this.clock.monotonicMs() + ms);
  }
}

type Tail<List extends unknown[]> = List extends [unknown, ...infer Rest] ? Rest : never;
