/** A whole cluster, restored from backups that were taken on both sides of a rebalance. */
import { describe, expect, test } from "bun:test";
import { encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import { DOCUMENT } from "../../../../src/cluster/layout/layout-store.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { UNCHANGED } from "../../../../src/core/layout/staying.ts";
import { holdingsMeta, holdingsOf } from "../../../../src/offline/holdings.ts";
import { GapCheck } from "../../../../src/replication/recovery/gap-check.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { Permissions } from "../../../../src/replication/replica/permissions.ts";
import { RestoreGaps } from "../../../../src/replication/replica/restore-gaps.ts";
import { refusalOfFailure } from "../../../../src/service/refusal.ts";
import { byName } from "../../../support/peer-messages.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

const ALL_SHARDS = { count: 16, partitions: { default: "0-15" } };

class RestoredCluster extends ReplicationCluster {
  readonly ring = new RebalancingRing(this);
  readonly withOrphans = new Set<FakeNode>();
  readonly #layouts: Record<"before" | "after", LayoutDocument>;
  readonly #checks = new Map<FakeNode, GapCheck>();

  /** All shards have moved `from` some nodes `to` others. */
  constructor(nodes: number, from: readonly number[], to: readonly number[]) {
    super(
      Array.from({ length: nodes }, () => "eu"),
      from.length,
    );
    this.ring.give(from);
    const before = this.ring.document;
    this.ring.give(to);
    this.#layouts = { before, after: this.ring.document };
  }

  /** By node: when its backup was taken. */
  restore(...times: readonly ("before" | "after")[]): this {
    for (const [index, time] of times.entries()) {
      const { store, id } = this.node(index);
      store.meta.set(DOCUMENT, encodeLayout(this.#layouts[time]));
      for (const [name, value] of holdingsMeta(store.meta, id, "restored")) {
        if (value !== null) store.meta.set(name, value);
      }
    }
    return this.restart();
  }

  restart(): this {
    for (const node of this.nodes) {
      const { replication: r, store, id } = node;
      const gaps = new RestoreGaps(store.meta, id);
      const layout = () => r.membership.layout();
      const may = new Permissions({ ...r, gaps, store, layout, mayBeCopy: () => false });
      Object.assign(r, { gaps, may });
      const check = new GapCheck(r, () => this.withOrphans.has(node));
      Object.assign(node.handlers, byName(check.handlers()));
      this.#checks.set(node, check);
    }
    return this;
  }

  check(index: number): GapCheck {
    return this.#checks.get(this.node(index)) as GapCheck;
  }

  async compare(): Promise<void> {
    for (const check of this.#checks.values()) await this.settle(check.step());
  }

  /** `ok`, or what the client is told. */
  async read(at = 0): Promise<string> {
    const outcome = await this.get(at, "k");
    return outcome.status === "ok" ? "ok" : refusalOfFailure(outcome, "default").message;
  }

  list() {
    const range = { start: new Uint8Array(0), end: null, reverse: false, limit: 10 };
    const terms = { conflict: "majority", timeoutMs: 5_000, session: null } as const;
    return this.settle(
      this.node(0).coordinator.list({ namespace: this.namespace, ...range, ...terms }),
    );
  }
}

/** The old owner was backed up after the move, and the new one before it. */
const withGaps = (nodes = 2) =>
  new RestoredCluster(nodes, [0], [1]).restore(
    "after",
    ...Array.from({ length: nodes - 1 }, () => "before" as const),
  );

describe("a shard that no backup holds", () => {
  test("is named by gets, lists and the status of every node, also after a restart", async () => {
    const c = withGaps();
    expect(await c.read(1)).not.toBe("ok");
    await c.compare();
    for (const cluster of [() => c, () => c.restart()]) {
      cluster();
      for (const at of [0, 1]) {
        expect(await c.read(at)).toContain(`shards default/${c.key("k").hash.hi >>> 28} `);
        const view = { state: "gaps", waitsFor: [], gaps: ALL_SHARDS, namespaces: ["default"] };
        expect<unknown>(c.check(at).view()).toEqual(view);
      }
      expect(await c.list()).toMatchObject({ status: "quorum-not-reached", gaps: "default/0-15" });
    }
  });

  test("takes puts, and serves them once the gaps are accepted at any node", async () => {
    const c = withGaps();
    await c.compare();
    expect((await c.put(0, "k", "new")).status).toBe("ok");
    expect(await c.settle(c.check(0).accept())).toBeNull();
    expect(await c.restart().get(0, "k")).toMatchObject({ liveSiblings: 1 });
    expect((await c.list()).status).toBe("ok");
    expect(c.check(1).view().state).toBe("complete");
    expect(await c.settle(c.check(1).accept())).toBeNull();
  });

  test("is not accepted unnoticed by a member that is down", async () => {
    const c = withGaps();
    await c.compare();
    c.drop = () => "refuse";
    expect(await c.settle(c.check(0).accept())).toContain(c.node(1).id);
  });

  test("is missing from the next backup too", async () => {
    const c = withGaps();
    await c.compare();
    const { store, id } = c.node(1);
    store.meta.set(DOCUMENT, encodeLayout(c.ring.document));
    expect(holdingsOf(store.meta, id)?.incomplete).toEqual(ALL_SHARDS);
  });

  test("is known only when every member has reported or is declared lost", async () => {
    const c = withGaps(3);
    const { id } = c.node(2);
    c.drop = (_, to) => (to === id ? "refuse" : "deliver");
    await c.compare();
    expect(c.check(1).view()).toMatchObject({ state: "checking", waitsFor: [id] });
    expect(await c.read()).toContain(id);
    expect(await c.settle(c.check(1).accept())).toContain("Still comparing");
    const leaving = [{ id, successor: null, isLost: true }];
    c.ring.decideOther({ change: { ...(c.ring.document.change ?? UNCHANGED), leaving } });
    c.ring.adopt();
    await c.compare();
    expect(c.check(1).view().state).toBe("gaps");
  });

  test("does not keep a co-owner from rebuilding", async () => {
    const c = new RestoredCluster(4, [0, 1], [2, 3]).restore("after", "after", "before", "before");
    await c.compare();
    const r = c.node(2).replication;
    r.rebuild.begin();
    const worker = recoveryWorker(r);
    for (let step = 0; step < 3; step++) await c.settle(worker.step());
    expect(r.rebuild.any).toBe(false);
    expect(await c.read()).toContain("lack the shards");
  });
});

describe("a shard that some backup holds", () => {
  test("is served at once from its owner's own backup", async () => {
    const c = new RestoredCluster(2, [0], [1]).restore("after", "after");
    expect(await c.read()).toBe("ok");
    await c.compare();
    expect(c.check(1).view().state).toBe("complete");
  });

  test("is served only after a former owner has handed it over under the newest layout", async () => {
    const c = new RestoredCluster(2, [0], [1]).restore("before", "before");
    c.withOrphans.add(c.node(0));
    await c.compare();
    const waiting = { state: "checking", waitsFor: [c.node(0).id], gaps: { count: 0 } };
    expect(c.check(1).view()).toMatchObject(waiting);
    expect(await c.read()).not.toBe("ok");
    c.withOrphans.clear();
    c.ring.begin([1]);
    c.ring.giveUp();
    c.ring.adopt(c.node(1));
    await c.compare();
    expect(c.check(1).view()).toMatchObject(waiting);
    c.ring.adopt();
    await c.compare();
    expect(await c.read()).toBe("ok");
  });

  test("is fetched from a co-owner before the other owners count", async () => {
    const c = new RestoredCluster(5, [0, 1, 2], [2, 3, 4]);
    await c.put(0, "k", "old", { consistency: { level: "all" } });
    for (const index of [3, 4]) c.node(index).store.rows.clear();
    await c.restore("after", "after", "after", "before", "before").compare();
    const one = { consistency: { level: "one" } } as const;
    expect(await c.get(3, "k", one)).toMatchObject({ liveSiblings: 1 });
    expect(c.node(3).replication.rebuild.any).toBe(true);
    expect(c.node(2).replication.rebuild.any).toBe(false);
  });
});
