/** Reap horizons share commits, because each commit is an fsync that blocks the whole process. */
import { afterEach, expect, test } from "bun:test";
import type { PartitionId } from "../../../../src/core/base/ids.ts";
import { REAP_KEYS_MAX } from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { syncHorizons } from "../../../../src/replication/reaping/horizon-exchange.ts";
import { Horizons } from "../../../../src/replication/reaping/horizons.ts";
import { HORIZONS } from "../../../../src/replication/reaping/reap-messages.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { dotOf, tombstoneOf } from "../../../support/arbitraries.ts";
import type { FakeStore } from "../../../support/fake-store.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { GRACE_MS, LIFE_MS, QUIET_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";
import { storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const PARTITIONS = 16;
const SHARDS = Array.from({ length: PARTITIONS }, (_, partition) => ({
  policy: "default",
  partition: partition as PartitionId,
  stamp: 7 + partition,
}));

let running: ReapingCluster | null = null;
afterEach(async () => {
  await running?.stop();
  running = null;
});

function cluster(nodes: number): ReapingCluster {
  running = new ReapingCluster(nodes, nodes);
  return running;
}

/** Counts the commits that a store makes for horizons. */
function countCommits(store: FakeStore): () => number {
  let commits = 0;
  const { meta } = store;
  const remove = store.remove.bind(store);
  const set = meta.set.bind(meta);
  const isHorizon = (name: string) => name.startsWith("reap-horizon/");
  store.remove = (rows, values) => {
    if (rows.length > 0 || [...(values?.keys() ?? [])].some(isHorizon)) commits++;
    return remove(rows, values);
  };
  meta.set = (name, value) => {
    if (isHorizon(name)) commits++;
    set(name, value);
  };
  return () => commits;
}

test("many rise in one commit, each to the highest value received", () => {
  const disk = new SimDisk();
  const horizons = new Horizons(storeOver(hasher, disk.open()).store.meta);
  const before = disk.commits;
  horizons.raise([...SHARDS, ...SHARDS.map((shard) => ({ ...shard, stamp: 3 }))]);
  expect(disk.commits).toBe(before + 1);
  horizons.raise(SHARDS);
  expect(disk.commits).toBe(before + 1);
  disk.crash();
  const again = new Horizons(storeOver(hasher, disk.open()).store.meta);
  for (const { policy, partition, stamp } of SHARDS) {
    expect(horizons.of(policy, partition)).toBe(stamp);
    expect(again.of(policy, partition)).toBe(stamp);
  }
});

test("none has risen when the disk is full", () => {
  const disk = new SimDisk();
  const horizons = new Horizons(storeOver(hasher, disk.open()).store.meta);
  disk.fullCommits = 1;
  expect(() => horizons.raise(SHARDS)).toThrow(DiskFullError);
  expect(horizons.all()).toEqual([]);
  horizons.raise(SHARDS);
  expect(horizons.all().length).toBe(PARTITIONS);
});

test("a former owner that reaped in a shard informs the current owners", async () => {
  const c = new ReapingCluster(2, 1);
  running = c;
  const [former, other] = c.reapers as [(typeof c.reapers)[0], (typeof c.reapers)[0]];
  former.reaping.horizons.raise(SHARDS);
  await c.pass(2 * GRACE_MS);
  const layout = other.node.replication.membership.layout();
  const owned = SHARDS.filter(
    ({ policy, partition }) => layout?.owners(policy, partition).all[0] === other.node.id,
  );
  expect(owned.length).toBeGreaterThan(0);
  for (const { policy, partition, stamp } of owned) {
    expect(other.reaping.horizons.of(policy, partition)).toBe(stamp);
  }
});

test("a rebuild waits for the horizons: without them, restored rows could resurrect values", async () => {
  const c = cluster(2);
  const [one, two] = c.reapers as [(typeof c.reapers)[0], (typeof c.reapers)[0]];
  two.reaping.horizons.raise(SHARDS);
  const { replication } = one.node;
  replication.rebuild.begin();
  let responses = false;
  const worker = recoveryWorker(
    replication,
    () => false,
    async (layout, peer) => responses && syncHorizons(one.reaping, layout, peer),
  );
  await c.settle(worker.step());
  expect(replication.rebuild.any).toBe(true);
  responses = true;
  await c.settle(worker.step());
  expect(replication.rebuild.any).toBe(false);
  for (const { policy, partition, stamp } of SHARDS) {
    expect(one.reaping.horizons.of(policy, partition)).toBe(stamp);
  }
});

test("a reap round raises those of all its shards and forgets its rows in one commit", async () => {
  const c = cluster(1);
  const [one] = c.reapers;
  if (one === undefined) throw new Error("no node");
  const stamp = Math.floor(c.clock.wallMs() - GRACE_MS - LIFE_MS) * 1000;
  for (let i = 0; i < REAP_KEYS_MAX; i++) {
    const dead = tombstoneOf(dotOf(1, 1, i + 1), { stamp });
    one.node.store.write(c.key(`k${i}`), { context: [dead.dot], siblings: [dead] }, null);
  }
  const commits = countCommits(one.node.store);
  await c.pass(QUIET_MS + 2 * LIFE_MS);
  expect(one.node.store.rows.size).toBe(0);
  expect(one.reaping.horizons.all().length).toBeGreaterThan(1);
  expect(commits()).toBe(1);
});

test("an owner's request and its response each cost one commit", async () => {
  const c = cluster(2);
  const [first, second] = c.reapers;
  if (first === undefined || second === undefined) throw new Error("no nodes");
  second.reaping.horizons.raise(SHARDS.slice(0, 8));
  first.reaping.horizons.raise(SHARDS.slice(8));
  const commits = [first, second].map(({ node }) => countCommits(node.store));
  await c.pass(QUIET_MS);
  for (const { reaping } of [first, second]) {
    expect(reaping.horizons.all().length).toBe(PARTITIONS);
  }
  expect(commits.map((count) => count())).toEqual([1, 1]);
});

test("the exchange is repeated only after a horizon rises or an owner fails to respond", async () => {
  const c = cluster(2);
  const [first, second] = c.reapers;
  const [low, high] = SHARDS;
  if (first === undefined || second === undefined) throw new Error("no nodes");
  if (low === undefined || high === undefined) throw new Error("no units");
  let told = 0;
  let responses = false;
  c.drop = (_from, to, kind) => {
    if (kind !== "horizons" || to !== second.node.id) return "deliver";
    told++;
    return responses ? "deliver" : "refuse";
  };
  await c.pass(QUIET_MS);
  expect(told).toBeGreaterThan(2);
  responses = true;
  await c.pass(QUIET_MS);
  const before = told;
  await c.pass(GRACE_MS);
  expect(told).toBe(before);
  first.reaping.horizons.raise([low]);
  await c.pass(QUIET_MS);
  expect(told).toBe(before + 1);
  expect(second.reaping.horizons.all()).toEqual([low]);
  // A peer announces its own raises.
  second.reaping.horizons.raise([high]);
  await c.pass(QUIET_MS);
  expect(first.reaping.horizons.all()).toEqual([low, high]);
});

test("a peer's horizon for an unknown policy is dropped, whatever its name", async () => {
  const c = cluster(2);
  const [first, second] = c.reapers;
  if (first === undefined || second === undefined) throw new Error("no nodes");
  const version = first.reaping.r.membership.layout()?.version ?? 0;
  const [shard] = SHARDS as [(typeof SHARDS)[0]];
  const told = ["constructor", "toString", "none"].map((policy) => ({ ...shard, policy }));
  const outside = { ...shard, partition: PARTITIONS as PartitionId };
  const message = HORIZONS.request.encode({
    layoutVersion: version,
    horizons: [...told, outside, shard],
  });
  const context = { from: second.node.id, timeoutMs: 1_000, diesMs: 60_000 };
  await first.node.handlers.horizons?.(message, context);
  expect(first.reaping.horizons.all()).toEqual([shard]);
  // The same holds for a response.
  second.node.handlers.horizons = () =>
    HORIZONS.request.encode({ layoutVersion: version, horizons: [...told, outside] });
  await c.pass(QUIET_MS);
  expect(first.reaping.horizons.all()).toEqual([shard]);
});
