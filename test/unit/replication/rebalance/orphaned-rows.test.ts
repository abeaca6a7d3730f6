import { beforeEach, describe, expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { type Key, partitionOf } from "../../../../src/core/base/key.ts";
import { handoffWorker } from "../../../../src/replication/handoff/handoff.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

let c: ReplicationCluster;
let ring: RebalancingRing;

/** Four nodes. The first three own everything. */
beforeEach(() => {
  c = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
});

async function run(node: FakeNode, name: string): Promise<void> {
  while (node.trees.step(1_000));
  for (const worker of node.shardTransfer.workers) {
    if (worker.name === name) await c.settle(worker.step(), 600_000);
  }
}

/** Everything goes from the nodes 0, 1, 2 to 1, 2, 3. */
async function move(): Promise<void> {
  ring.begin([1, 2, 3]);
  ring.adopt();
  await run(c.node(3), "copier");
  ring.switch();
  ring.adopt();
  ring.end();
  ring.adopt();
}

const holds = (index: number, key: Key) => c.node(index).store.rows.has(key.id);
const orphanedRows = (index: number) => c.node(index).shardTransfer.worker.work().orphanedRows;

describe("orphaned rows", () => {
  test("are dropped when their owners hold them", async () => {
    const everywhere = { consistency: { level: "all" } } as const;
    for (let i = 0; i < 10; i++) await c.put(0, `k${i}`, "v", everywhere);
    await run(c.node(0), "left-overs");
    expect(c.node(0).store.rows.size).toBe(10);
    await move();
    // `gyre cluster ring --wait` would end here, before anything was handed over.
    expect(orphanedRows(0)).toBe(10);
    await run(c.node(0), "left-overs");
    expect(c.node(0).store.rows.size).toBe(0);
    expect(orphanedRows(0)).toBe(0);
    expect(c.node(0).shardTransfer.worker.work().holdsNothing).toBe(true);
    expect(c.node(0).sent.some(({ kind }) => kind === "treePush")).toBe(false);
    expect([1, 2, 3].every((i) => c.node(i).store.rows.size === 10)).toBe(true);
  });

  test("are first sent to owners that lack them: a single owner may have acknowledged a write", async () => {
    await move();
    // It was merged here after the copy, as from a hint.
    const one = c.key("one");
    await c.put(1, "other", "v");
    const other = c.node(1).store.read(c.key("other"));
    if (other.state !== "record") throw new Error("not written");
    c.node(0).replication.replica.merge(one, other.record);
    await run(c.node(0), "left-overs");
    expect(holds(0, one)).toBe(false);
    expect([1, 2, 3].every((i) => holds(i, one))).toBe(true);
  });

  test.each([
    ["orphaned-rows", "their owners hold them"],
    ["handoff", "owners lack them"],
    ["drain", "the node leaves"],
  ] as const)("are charged as %s while %s", async (work) => {
    await c.put(0, "k", "v");
    await move();
    const { scheduler, membership, self } = c.node(0).replication;
    if (work === "handoff") c.node(3).store.rows.clear();
    const layout = membership.layout();
    if (work === "drain" && layout !== undefined) {
      const change = { leaving: [{ id: self }] };
      Object.assign(layout, { document: { ...layout.document, change } });
    }
    const { store } = c.node(0);
    const remove = store.remove.bind(store);
    store.remove = (rows) => {
      scheduler.spentMs.clear();
      return remove(rows);
    };
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(false);
    expect([...scheduler.spentMs.keys()]).toEqual([work]);
  });

  test("stay while fewer than a majority are reachable", async () => {
    await c.put(0, "k", "v");
    await move();
    c.down.add(c.node(2).id).add(c.node(3).id);
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(true);
    expect(orphanedRows(0)).toBeGreaterThan(0);
    expect(c.node(0).shardTransfer.worker.work().holdsNothing).toBe(false);
    c.down.delete(c.node(3).id);
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(false);
  });

  test("that cannot be handed off name the owners that are down or full", async () => {
    await c.put(0, "k", "v");
    await move();
    const stored = c.node(0).store.read(c.key("k"));
    if (stored.state !== "record") throw new Error("not written");
    c.node(0).replication.replica.merge(c.key("late"), stored.record);
    c.down.add(c.node(2).id);
    const full = new PeerError("refused", "disk_full", "No space");
    Object.assign(c.node(3).handlers, { treePush: () => Promise.reject(full) });
    await run(c.node(0), "left-overs");
    expect(c.node(0).shardTransfer.worker.work()).toMatchObject({
      rowsHeld: 1,
      obstacles: [
        { cause: "no-response", peer: c.node(2).id },
        { cause: "disk-full", peer: c.node(3).id },
      ],
    });
  });

  test("do not wait a minute for a lost request", async () => {
    await c.put(0, "k", "v");
    await move();
    c.drop = (_, to) => (to === c.node(2).id ? "silence" : "deliver");
    const beganMs = c.clock.monotonicMs();
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(false);
    expect(c.clock.monotonicMs() - beganMs).toBeLessThan(10_000);
  });

  test("stay if as many owners as the write asked for do not hold them", async () => {
    await c.put(0, "k", "v", { consistency: { level: "all" } });
    await move();
    c.down.add(c.node(2).id);
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(true);
  });

  test("stay if the ring has moved since their owners were asked", async () => {
    await c.put(0, "k", "v");
    await move();
    const { manyHeldRows } = c.node(3).handlers;
    Object.assign(c.node(3).handlers, {
      manyHeldRows: async (...args: Parameters<NonNullable<typeof manyHeldRows>>) => {
        const response = await manyHeldRows?.(...args);
        // The others have responded in the same turn of the event loop.
        ring.begin([0, 1, 2]);
        ring.adopt();
        return response;
      },
    });
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(true);
  });

  test("that are unreadable are dropped after a second failed read", async () => {
    await c.put(0, "k", "v");
    await move();
    while (c.node(0).trees.step(1_000));
    c.node(0).store.unreadable.add(c.key("k").id);
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(true);
    await run(c.node(0), "left-overs");
    expect(holds(0, c.key("k"))).toBe(false);
  });

  test.each(["hold", "lack"])(
    "so do those with a sound head and a damaged value, which the owners %s",
    async (owners) => {
      await c.put(0, "k", "v");
      await move();
      const key = c.key("k");
      if (owners === "lack") for (const i of [1, 2, 3]) c.node(i).store.rows.delete(key.id);
      c.node(0).store.read = () => ({ state: "unknown", sequence: 0 });
      c.node(0).store.remove = (rows) => rows.map(() => false);
      await run(c.node(0), "left-overs");
      expect(holds(0, key)).toBe(true);
      await run(c.node(0), "left-overs");
      expect(holds(0, key)).toBe(false);
    },
  );

  test("and those that are in no tree, at a node that owns other shards", async () => {
    await c.put(0, "k", "v");
    await move();
    const key = c.key("k");
    const { partitions, assignments } = ring.document;
    const other = (partitionOf(key.hash, partitions) + 1) % partitions;
    const owners = [0, 1, 2].map((index) => c.node(index).id);
    ring.decideOther({
      assignments: { default: assignments["default"]?.with(other, owners) ?? [] },
    });
    ring.adopt();
    c.node(0).store.unreadable.add(key.id);
    await run(c.node(0), "left-overs");
    await run(c.node(0), "left-overs");
    expect(holds(0, key)).toBe(false);
  });

  test("nor does it matter that no tree has them", async () => {
    await c.put(0, "k", "v");
    await move();
    c.node(0).store.unreadable.add(c.key("k").id);
    while (c.node(0).trees.step(1_000));
    await run(c.node(0), "left-overs");
    await run(c.node(0), "left-overs");
    expect(c.node(0).shardTransfer.worker.work().holdsNothing).toBe(true);
  });
});

test("a leaving node drops hints for a node that is down once enough owners have them", async () => {
  c = new ReplicationCluster(["eu", "eu", "eu", "eu", "eu"]);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
  const away = c.node(2);
  c.down.add(away.id);
  c.drop = (_, to) => (to === away.id ? "refuse" : "deliver");
  await c.put(0, "k", "v");
  const holder = c.nodes.find((node) => node.replication.hints.usage().count > 0);
  if (holder === undefined) throw new Error("no hint");
  const { change } = ring.document;
  if (change === null) throw new Error("no change");
  const leaving = [{ id: holder.id, successor: null, isLost: false }];
  const deliver = () => c.settle(handoffWorker(holder.replication).step());
  await deliver();
  expect(holder.shardTransfer.worker.work().holdsNothing).toBe(false);
  ring.decideOther({ change: { ...change, leaving } });
  ring.adopt();
  await deliver();
  expect(holder.shardTransfer.worker.work().holdsNothing).toBe(true);
});

test.each([
  ["hints", `hint/${"a".repeat(32)}`],
  ["quarantine", "quarantine"],
  ["restoring", "restored"],
])("a node that only has side rows left reports %s", (cause, sideTable) => {
  c.node(0).store.sideTableUsage = () => new Map([[sideTable, { rows: 2, bytes: 9 }]]);
  expect(c.node(0).shardTransfer.worker.work()).toMatchObject({
    rowsHeld: 2,
    obstacles: [{ cause }],
  });
});
