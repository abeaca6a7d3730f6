/** Large values between distant regions, counted in round trips of virtual time. */
import { expect, test } from "bun:test";
import {
  PIECE_BYTES,
  PIECE_WINDOW_MAX,
  PIECE_WINDOW_MIN,
  PIECES_AHEAD_MAX,
} from "../../../../src/core/base/limits.ts";
import type { Sibling } from "../../../../src/core/records/version.ts";
import { PieceWindow } from "../../../../src/replication/replica/piece-window.ts";
import { done, found } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const ROUND_TRIP_MS = 200;
const ALL = { consistency: { level: "all" } } as const;
const TEN_MB = largeBytes(1, 10_000_000);

async function roundTripsOf(world: LargeCluster, act: () => Promise<unknown>): Promise<number> {
  const beganMs = world.clock.monotonicMs();
  await act();
  return (world.clock.monotonicMs() - beganMs) / ROUND_TRIP_MS;
}

function same(a: Uint8Array | undefined, b: Uint8Array): boolean {
  return a !== undefined && Buffer.compare(a, b) === 0;
}

test.each([
  ["owners", 300_000, 1.1],
  ["others", 300_000, 1.1],
  ["owners", 2 * PIECE_BYTES, 1.1],
  ["owners", TEN_MB.length, 4.5],
  ["others", TEN_MB.length, 4.5],
] as const)(
  "a put at one of the %s of %i bytes takes under %f round trips",
  async (at, bytes, max) => {
    const world = new LargeCluster();
    world.separateRegions(ROUND_TRIP_MS);
    const positions = world.positions("k");
    const value = TEN_MB.subarray(0, bytes);
    const put = async () =>
      done(await world.settle(world.upload(positions[at][0] as FakeNode, "k", value, ALL)));
    expect(await roundTripsOf(world, put)).toBeLessThan(max);
    for (const owner of positions.owners) expect(same(world.ownFile(owner, "k"), value)).toBe(true);
    for (const { replication } of world.nodes) {
      expect(replication.underWay.budget.free).toBe(PIECES_AHEAD_MAX);
    }
  },
);

/** The only owners are in other regions than the reader. */
async function remoteValue(value: Uint8Array) {
  const world = new LargeCluster(["eu", "us", "ap", "sa"]);
  const { owners, others } = world.positions("k");
  done(await world.putLarge(owners[0] as FakeNode, "k", value, ALL));
  world.separateRegions(ROUND_TRIP_MS);
  const node = others[0] as FakeNode;
  const [chosen] = found(await world.getAt(node, "k")).chosen;
  const open = () => world.open(node, "k", chosen as Sibling);
  const asked = () => node.sent.filter(({ kind }) => kind === "piece").length;
  return { world, node, open, asked, budget: node.replication.underWay.budget };
}

test("a get of 10 MB from another region takes five round trips, and asks for each piece once", async () => {
  const { world, node, asked, budget } = await remoteValue(TEN_MB);
  const get = async () => expect(same(await world.readLarge(node, "k"), TEN_MB)).toBe(true);
  expect(await roundTripsOf(world, get)).toBeLessThan(5.5);
  expect([asked(), budget.free]).toEqual([
    Math.ceil(TEN_MB.length / PIECE_BYTES),
    PIECES_AHEAD_MAX,
  ]);
});

test("a get with pieces in flight switches to another owner when its source is gone", async () => {
  const { world, node } = await remoteValue(TEN_MB);
  const sources: string[] = [];
  world.also = (_from, to, kind) => {
    if (kind !== "piece") return "deliver";
    sources.push(to);
    return sources.length > 12 && to === sources[0] ? "refuse" : "deliver";
  };
  expect(same(await world.readLarge(node, "k"), TEN_MB)).toBe(true);
  expect(new Set(sources).size).toBe(2);
});

test("a reader asks for nothing beyond its range", async () => {
  const { world, open, asked } = await remoteValue(TEN_MB);
  await world.settle(open().read(0, PIECE_BYTES, 2 * PIECE_BYTES + 1));
  expect(asked()).toBe(3);
});

test("readers that stall hold no more than the budget, and return it when they are closed", async () => {
  const { world, open, asked, budget } = await remoteValue(TEN_MB);
  const readers = Array.from({ length: 20 }, open);
  await world.settle(Promise.all(readers.map((one) => one.read(0, PIECE_BYTES, TEN_MB.length))));
  await world.clock.run(world.clock.monotonicMs() + 2_000);
  expect([asked(), budget.free]).toEqual([readers.length + PIECES_AHEAD_MAX, 0]);
  for (const reader of readers) reader.close();
  // A response stream may still ask for its next piece.
  const late = open();
  late.close();
  await world.settle(late.read(0, PIECE_BYTES, TEN_MB.length));
  expect(budget.free).toBe(PIECES_AHEAD_MAX);
});

test("a put succeeds while the budgets of all nodes are used up", async () => {
  const world = new LargeCluster();
  world.separateRegions(ROUND_TRIP_MS);
  for (const { replication } of world.nodes) {
    replication.underWay.budget.lease().hold(PIECES_AHEAD_MAX);
  }
  const [entry] = world.positions("k").others as [FakeNode];
  done(await world.settle(world.upload(entry, "k", largeBytes(1), ALL)));
});

test("a put succeeds on a link of 500 KiB/s, where a full window would time out", async () => {
  const world = new LargeCluster();
  world.separateRegions(ROUND_TRIP_MS, 500);
  const [owner] = world.positions("k").owners as [FakeNode];
  const options = { ...ALL, timeoutMs: 50_000 };
  done(await world.settle(world.upload(owner, "k", TEN_MB, options), 60_000));
});

test("the window grows with the round-trip time, and is halved once for a window of late pieces", () => {
  const window = new PieceWindow();
  for (let i = 0; i < PIECE_WINDOW_MAX; i++) window.observe(0, 200, 200);
  expect([1, 20, 200].map((ms) => window.size(ms))).toEqual([
    PIECE_WINDOW_MIN,
    6,
    PIECE_WINDOW_MAX,
  ]);
  for (let i = 0; i < PIECE_WINDOW_MAX; i++) window.observe(1_000, 3_000 + i, 200);
  expect(window.size(200)).toBe(PIECE_WINDOW_MAX / 2);
  for (let i = 2; i < 9; i++) window.observe(i * 2_000, (i + 1) * 2_000, 200);
  expect(window.size(200)).toBe(PIECE_WINDOW_MIN);
});
