/** Large values reach every node that needs them, however their record arrives, and no message carries one. */
import { expect, test } from "bun:test";
import { estimateWireBytes } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { partitionOf } from "../../../../src/core/base/key.ts";
import { PIECE_BYTES } from "../../../../src/core/base/limits.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { PieceBudget } from "../../../../src/replication/replica/piece-window.ts";
import type { LargeValues } from "../../../../src/storage/contract/large-values.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes, sweep } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);
const OTHER = largeBytes(2);

function same(a: Uint8Array | undefined, b: Uint8Array): boolean {
  return a !== undefined && Buffer.compare(a, b) === 0;
}

function largestMessage(world: LargeCluster): number {
  const sizes = world.nodes.flatMap(({ sent }) =>
    sent.map(({ fields }) => estimateWireBytes(fields)),
  );
  return Math.max(...sizes);
}

function piecesAsked(world: LargeCluster): number {
  return world.nodes.flatMap(({ sent }) => sent.filter(({ kind }) => kind === "piece")).length;
}

function round(world: LargeCluster, from: FakeNode, to: FakeNode) {
  const layout = from.replication.membership.layout();
  if (layout === undefined) throw new Error("no layout");
  for (const { trees } of world.nodes) while (trees.step(100));
  return world.settle(from.antiEntropy.roundWith(to.id, layout), 600_000);
}

test("a put at an owner brings the value to all owners, and any node reads it", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  const put = done(
    await world.putLarge(owners[0] as FakeNode, "k", VALUE, { consistency: { level: "all" } }),
  );
  expect(put.acks).toEqual({ primary: 3, fallback: 0, of: 3 });
  for (const owner of owners) expect(same(world.ownFile(owner, "k"), VALUE)).toBe(true);
  for (const node of [...owners, ...others]) {
    expect(same(await world.readLarge(node, "k"), VALUE)).toBe(true);
  }
  expect(largestMessage(world)).toBeLessThan(PIECE_BYTES);
});

test("a piece that two owners fetch is read once", async () => {
  const world = new LargeCluster();
  const [coordinator] = world.positions("k").owners as [FakeNode];
  const { values } = coordinator.store;
  const read = values.read.bind(values);
  let reads = 0;
  Object.assign(values, {
    read: (...piece: Parameters<typeof read>) => {
      reads++;
      return read(...piece);
    },
  });
  done(await world.putLarge(coordinator, "k", VALUE, { consistency: { level: "all" } }));
  expect([reads, piecesAsked(world)]).toEqual([6, 12]);
});

test("a put at a node that is no owner is fetched by the one that coordinates it", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  done(await world.putLarge(others[0] as FakeNode, "k", VALUE, { consistency: { level: "all" } }));
  for (const owner of owners) expect(same(world.ownFile(owner, "k"), VALUE)).toBe(true);
  expect(largestMessage(world)).toBeLessThan(PIECE_BYTES);
});

test("a fallback keeps the value, and brings it to the owner that comes back", async () => {
  const world = new LargeCluster();
  const { owners } = world.positions("k");
  const [coordinator, , away] = owners as [FakeNode, FakeNode, FakeNode];
  world.leave(away);
  done(await world.putLarge(coordinator, "k", VALUE));
  await world.clock.run(world.clock.monotonicMs() + 1_000);
  expect(world.hints("k")).toHaveLength(1);
  world.comeBack(away);
  await world.handOffFor(5_000);
  expect(world.hints("k")).toEqual([]);
  expect(same(world.ownFile(away, "k"), VALUE)).toBe(true);
});

test("read repair brings the value to an owner that missed it", async () => {
  const world = new LargeCluster();
  const { owners } = world.positions("k");
  const [coordinator, , behind] = owners as [FakeNode, FakeNode, FakeNode];
  world.also = (_from, to, kind) => (to === behind.id && kind === "write" ? "refuse" : "deliver");
  done(await world.putLarge(coordinator, "k", VALUE, { sloppy: false }));
  world.also = () => "deliver";
  const strict = { consistency: { level: "all" }, sloppy: false } as const;
  await world.getAt(behind, "k", strict);
  await world.settle(behind.coordinator.idle());
  expect(same(world.ownFile(behind, "k"), VALUE)).toBe(true);
});

test("anti-entropy pulls and pushes large values", async () => {
  for (const begins of ["who has it", "who lacks it"]) {
    const world = new LargeCluster(["eu", "us"]);
    const [has, lacks] = world.nodes as [FakeNode, FakeNode];
    world.also = () => "refuse";
    await world.putLarge(has, "k", VALUE, { consistency: { level: "one" }, sloppy: false });
    await world.putLarge(has, "other", OTHER, { consistency: { level: "one" }, sloppy: false });
    world.also = () => "deliver";
    expect(
      await (begins === "who has it" ? round(world, has, lacks) : round(world, lacks, has)),
    ).toBe(2);
    expect(same(world.ownFile(lacks, "k"), VALUE)).toBe(true);
    expect(same(world.ownFile(lacks, "other"), OTHER)).toBe(true);
    expect(largestMessage(world)).toBeLessThan(PIECE_BYTES);
  }
});

test("a node that has lost its database gets its large values back", async () => {
  const world = new LargeCluster(["eu", "us", "ap"], { rebuilding: [2] });
  const [coordinator, , lost] = world.nodes as [FakeNode, FakeNode, FakeNode];
  world.also = (_from, to) => (to === lost.id ? "refuse" : "deliver");
  done(await world.putLarge(coordinator, "k", VALUE, { sloppy: false }));
  world.also = () => "deliver";
  const recovery = recoveryWorker(lost.replication);
  for (let i = 0; i < 3; i++) await world.settle(recovery.step());
  expect(lost.replication.rebuild.any).toBe(false);
  expect(same(world.ownFile(lost, "k"), VALUE)).toBe(true);
});

test("a value that a node has is not fetched again", async () => {
  const world = new LargeCluster();
  const { owners } = world.positions("k");
  const [coordinator] = owners as [FakeNode];
  const repeated = {
    idempotencyKey: "k".repeat(16),
    bodyDigest: "d".repeat(16),
    consistency: { level: "all" },
  } as const;
  done(await world.putLarge(coordinator, "k", VALUE, repeated));
  const before = piecesAsked(world);
  expect(before).toBe(2 * 6);
  done(await world.putLarge(coordinator, "k", VALUE, repeated));
  expect(piecesAsked(world)).toBe(before);
});

test("in the end no file is held open, and each node has one", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  for (const value of [VALUE, OTHER]) {
    done(
      await world.putLarge(others[0] as FakeNode, "k", value, { consistency: { level: "all" } }),
    );
    await world.readLarge(others[1] as FakeNode, "k");
  }
  await world.clock.run(world.clock.monotonicMs() + 200_000);
  for (const node of world.nodes) {
    sweep(node);
    const { files, held } = node.store.values;
    expect([...held.values()].filter((count) => count !== 0)).toEqual([]);
    expect(files.size).toBe(owners.includes(node) ? 1 : 0);
  }
});

/** Collects the priorities with which any node reads or writes values from now on. */
function watchPriorities(world: LargeCluster): Set<string> {
  const seen = new Set<string>();
  for (const { store } of world.nodes) {
    const values: LargeValues = store.values;
    const [begin, read] = [values.begin.bind(values), values.read.bind(values)];
    values.begin = (key, priority) => {
      seen.add(`write ${priority}`);
      return begin(key);
    };
    values.read = (value, at, length, priority) => {
      seen.add(`read ${priority}`);
      return read(value, at, length);
    };
  }
  return seen;
}

test.each(["handoff", "push", "pull"])(
  "unlike a put, a %s is background work on both nodes",
  async (way) => {
    const world = new LargeCluster();
    const [, has, away] = world.positions("k").owners as [FakeNode, FakeNode, FakeNode];
    const seen = watchPriorities(world);
    world.leave(away);
    done(await world.putLarge(has, "k", VALUE));
    await world.clock.run(world.clock.monotonicMs() + 1_000);
    expect([...seen]).toEqual(["write replica", "read replica"]);
    seen.clear();
    world.comeBack(away);
    if (way === "handoff") await world.handOffFor(5_000);
    else await (way === "push" ? round(world, has, away) : round(world, away, has));
    expect([...seen]).toEqual(["write transfer-values", "read transfer-values"]);
  },
);

test("background transfers leave half of the budget to clients, and can always return their share", () => {
  const budget = new PieceBudget();
  const background = budget.lease(true);
  expect([background.hold(33), background.hold(32)]).toEqual([false, true]);
  expect([budget.lease().hold(32), background.hold(31)]).toEqual([true, true]);
});

test.each(["handoff", "pull"])(
  "a %s whose pieces queue for longer than a record lives fetches its value once",
  async (way) => {
    const world = new LargeCluster(["eu", "us", "ap", "sa"]);
    world.separateRegions(2);
    const [, has, away] = world.positions("k").owners as [FakeNode, FakeNode, FakeNode];
    world.leave(away);
    done(await world.putLarge(has, "k", VALUE));
    await world.clock.run(world.clock.monotonicMs() + 1_000);
    world.comeBack(away);
    const { values } = away.store;
    const begin = values.begin.bind(values);
    const { write } = away.handlers;
    if (write === undefined) throw new Error("no handler");
    // The messages of this cluster never expire by themselves.
    away.handlers.write = (fields, context) =>
      write(fields, { ...context, diesMs: world.clock.monotonicMs() + away.replication.lifeMs });
    let begun = 0;
    values.begin = () => {
      begun++;
      const writer = begin();
      const queued = () => sleep(world.clock, 0.4 * away.replication.lifeMs);
      return { ...writer, write: (bytes) => queued().then(() => writer.write(bytes)) };
    };
    await (way === "handoff" ? world.handOffFor(200_000) : round(world, away, has));
    expect([same(world.ownFile(away, "k"), VALUE), begun]).toEqual([true, 1]);
  },
);

test("a pull whose records expire merges each value before it fetches the next", async () => {
  const world = new LargeCluster(["eu", "us", "ap"]);
  const [has, away] = [world.node(0), world.node(1)];
  const layout = has.replication.membership.layout();
  const partition = (key: string) => partitionOf(world.key(key).hash, layout?.partitions ?? 1);
  const keys = Array.from({ length: 5_000 }, (_, i) => `k${i}`)
    .filter((key) => partition(key) === partition("k"))
    .slice(0, 3);
  world.leave(away);
  // Short enough for their records to share a response.
  const value = VALUE.subarray(0, PIECE_BYTES + 1);
  for (const key of keys) done(await world.putLarge(has, key, value));
  world.comeBack(away);
  const { values, rows } = away.store;
  const begin = values.begin.bind(values);
  const mergedBefore: number[] = [];
  values.begin = () => {
    mergedBefore.push(rows.size);
    const writer = begin();
    const queued = () => sleep(world.clock, 1.1 * away.replication.lifeMs);
    return { ...writer, end: () => queued().then(() => writer.end()) };
  };
  await round(world, away, has);
  expect([...mergedBefore, rows.size]).toEqual([0, 1, 2, 3]);
});
