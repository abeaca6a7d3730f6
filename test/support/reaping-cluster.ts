/** A replication cluster whose nodes reap, with a day that is ten seconds long. */
import { HybridClock } from "../../src/core/records/clock.ts";
import { type RunningWorker, startWorker, type Worker } from "../../src/env/worker.ts";
import { DataGuard } from "../../src/replication/data-guard.ts";
import type { Reaping } from "../../src/replication/reaping/reap-acts.ts";
import type { Reaper } from "../../src/replication/reaping/reaper.ts";
import { createReaping } from "../../src/replication/reaping/reaping.ts";
import { introductions } from "../../src/replication/recovery/actors-in-use.ts";
import { byName } from "./peer-messages.ts";
import { type FakeNode, ReplicationCluster } from "./replication-cluster.ts";

/** The message lifetime D. */
export const LIFE_MS = 1_000;
export const QUIET_MS = 4 * LIFE_MS;
export const GRACE_MS = 10_000;

export interface ReapingNode {
  readonly node: FakeNode;
  readonly reaping: Reaping;
  readonly reaper: Reaper;
  readonly workers: readonly Worker[];
  /** How far its wall clock is ahead. */
  aheadMs: number;
}

export class ReapingCluster extends ReplicationCluster {
  readonly reapers: ReapingNode[];
  readonly #workers: RunningWorker[];

  constructor(
    nodes: number,
    copies = 3,
    options: ConstructorParameters<typeof ReplicationCluster>[2] = {},
    roundKeys?: number,
  ) {
    super(
      Array.from({ length: nodes }, () => "eu"),
      copies,
      options,
    );
    this.reapers = this.nodes.map((node) => this.#reaperOf(node, roundKeys));
    this.#workers = this.reapers.flatMap(({ workers, node }) =>
      workers.map((worker) => startWorker(this.clock, node.replication.env.logger, worker, 1)),
    );
  }

  #reaperOf(node: FakeNode, roundKeys?: number): ReapingNode {
    const reapingNode = { node, aheadMs: 0 };
    const r = {
      ...node.replication,
      lifeMs: LIFE_MS,
      clock: new HybridClock(() => this.clock.wallMs() + reapingNode.aheadMs),
    };
    const parts = createReaping(r, this.clock, GRACE_MS, undefined, roundKeys);
    const { reaping, reaper, handlers } = parts;
    Object.assign(node.handlers, byName(handlers(new DataGuard(r, () => null))));
    const workers = [introductions(r), ...parts.workers];
    return Object.assign(reapingNode, { reaping, reaper, workers });
  }

  async pass(ms: number): Promise<void> {
    await this.clock.run(this.clock.monotonicMs() + ms);
  }

  /** Time advances meanwhile, because a worker may be waiting for an unresponsive peer. */
  async stop(): Promise<void> {
    await this.settle(Promise.all(this.#workers.map((worker) => worker.stop())));
  }

  /** The nodes that hold a row of the key. */
  holders(text: string): FakeNode[] {
    return this.nodes.filter(({ store }) => store.rows.has(this.key(text).id));
  }

  /** The owners of the key, in the order of the layout, then the other nodes. */
  positions(text: string): { owners: ReapingNode[]; others: ReapingNode[] } {
    const ids = this.owners(text);
    const owners = ids.map((id) => this.reapers.find(({ node }) => node.id === id));
    return {
      owners: owners.filter((one) => one !== undefined),
      others: this.reapers.filter(({ node }) => !ids.includes(node.id)),
    };
  }

  owners(text: string): readonly string[] {
    const layout = this.node(0).replication.membership.layout();
    const partition = this.key(text).hash.hi >>> 28;
    return layout?.owners("default", partition as never).all ?? [];
  }
}
