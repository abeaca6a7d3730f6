import { expect, test } from "bun:test";
import { ballotRecord, TOMBSTONE, valueSibling } from "../../../../src/core/atomic/columns.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { afterWrite, NEW_SESSION } from "../../../../src/core/records/session.ts";
import { tallyLocal } from "../../../../src/replication/list/tally-local.ts";
import { dotOf, siblingOf, tombstoneOf } from "../../../support/arbitraries.ts";
import { COUNTERS } from "../../../support/counter-requests.ts";
import { ListCluster, threeRegions } from "../../../support/list-cluster.ts";

const nameOf = (n: number): string => `k${String(n).padStart(5, "0")}`;

function filled(keys: number, nodes = 3): ListCluster {
  const cluster = new ListCluster(threeRegions(nodes));
  for (let n = 0; n < keys; n++) cluster.place(nameOf(n));
  return cluster;
}

/** The shards of the first node's tally that have no digest. */
async function undecidedShards(
  cluster: ListCluster,
  atMs = cluster.clock.wallMs(),
): Promise<number> {
  const range = { namespace: cluster.namespace.id, start: new Uint8Array(0), end: null };
  const message = { ...range, layoutVersion: 1, limit: 1000, atMs, conflict: "latest" } as const;
  const tally = await cluster.settle(tallyLocal(cluster.node(0).replication, message, 1_000));
  return tally.shards.filter(({ digest }) => digest === null).length;
}

test("replicas that agree send one tally each, and no row", async () => {
  expect(await filled(100).count()).toEqual({
    count: 100,
    pages: 1,
    tallies: 2,
    rows: 0,
    failure: null,
  });
});

test("nodes with different shards end their tallies at the same key", async () => {
  const cluster = filled(1_500, 9);
  cluster.forceQuota(300);
  expect(await cluster.count()).toMatchObject({ count: 1_500, rows: 0 });
});

test("only the shard of a key on which the replicas differ is merged", async () => {
  const cluster = filled(160);
  cluster.place(nameOf(7), false, cluster.nodes.slice(1), 2);
  const { count, rows } = await cluster.count();
  expect(count).toBe(159);
  // One shard of 16, from two nodes.
  expect(rows).toBeGreaterThan(1);
  expect(rows).toBeLessThan(50);
});

test("equal numbers of different keys are no agreement", async () => {
  const cluster = new ListCluster(threeRegions(3), 3, { partitions: 16 });
  for (let n = 0; n < 100; n++) {
    cluster.place(nameOf(n), true, cluster.nodes);
    cluster.place(nameOf(n), false, n % 2 === 0 ? [cluster.node(0)] : cluster.nodes.slice(1), 2);
  }
  expect((await cluster.count()).count).toBe(0);
});

test("tombstones that only some replicas still have are no disagreement", async () => {
  const cluster = filled(10);
  cluster.place("gone", false, [cluster.node(0)]);
  expect(await cluster.count()).toMatchObject({ count: 10, rows: 0 });
});

test("a repeated count reads no run of deleted keys", async () => {
  const cluster = filled(3);
  for (let n = 3; n < 2_000; n++) cluster.place(nameOf(n), false);
  cluster.forceQuota(300);
  expect((await cluster.count()).pages).toBeGreaterThan(3);
  expect(await cluster.count()).toMatchObject({ count: 3, pages: 1, rows: 0 });
});

test("a repeated count keeps its pages short where live keys and runs alternate", async () => {
  const cluster = filled(0);
  for (let n = 0; n < 2_000; n++) cluster.place(nameOf(n), n % 100 < 80);
  await cluster.count();
  cluster.forceQuota(300);
  const { count, pages } = await cluster.count();
  expect(count).toBe(1_600);
  expect(pages).toBeGreaterThan(3);
});

test.each([
  ["siblings", 2],
  ["latest", 1],
  ["majority", 1],
] as const)(
  "under %s, of a value before a tombstone and one after it, %d count",
  async (conflict, count) => {
    const cluster = filled(0);
    const [older, newer] = [dotOf(1, 0, 1), dotOf(2, 0, 2)];
    const context = [older, newer];
    cluster.placeRecord("a", { context, siblings: [siblingOf(older), tombstoneOf(newer)] });
    cluster.placeRecord("b", { context, siblings: [tombstoneOf(older), siblingOf(newer)] });
    expect(await cluster.count({ conflict })).toMatchObject({ count, rows: 0 });
    expect((await cluster.list({ conflict })).pages.flat()).toHaveLength(count);
  },
);

test("keys expire by the time of the coordinator", async () => {
  const cluster = filled(0);
  const dot = dotOf(1, 0, 1);
  const expiresAtMs = cluster.clock.wallMs() + 1_000;
  cluster.placeRecord("a", { context: [dot], siblings: [siblingOf(dot, { expiresAtMs })] });
  for (const { replication } of cluster.nodes.slice(1)) {
    replication.clock.nowForExpiryMs = () => expiresAtMs + 1_000;
  }
  expect(await cluster.count()).toMatchObject({ count: 1, rows: 0 });
  expect(await cluster.count({ at: cluster.node(1) })).toMatchObject({ count: 0, rows: 0 });
});

test("a counter whose window ends before its newest stamp is counted as a list reads it", async () => {
  const cluster = new ListCluster(threeRegions(3), 3, COUNTERS);
  const dot = dotOf(1, 0, 1);
  const nowMs = cluster.clock.wallMs();
  const share = { metadata: "1", expiresAtMs: nowMs + 200, stamp: (nowMs + 400) * 1000 };
  cluster.placeRecord("a", { context: [dot], siblings: [siblingOf(dot, share)] });
  expect(await undecidedShards(cluster)).toBe(1);
  expect((await cluster.count()).count).toBe(0);
});

test("a row that is unreadable on every scanned owner is read, not taken for absent", async () => {
  const cluster = filled(10);
  for (const at of [0, 1]) cluster.node(at).store.unreadable.add(cluster.key(nameOf(3)).id);
  expect(await undecidedShards(cluster)).toBe(1);
  const counted = await cluster.count();
  expect(counted.failure?.status).toBe("quorum-not-reached");
});

test("a row that is being recovered does not decide its shard", async () => {
  const cluster = filled(10);
  cluster.node(0).replication.rebuild.noteUnreadable(cluster.key(nameOf(3)));
  expect(await undecidedShards(cluster)).toBe(1);
  expect((await cluster.count()).count).toBe(10);
});

test.each([
  ["", 0],
  ['{"intent":true}', 1],
  ['{"decisions":true}', 1],
])(
  "a deleted atomic key with the ledger %p leaves %d shards undecided",
  async (metadata, shards) => {
    const cluster = new ListCluster(threeRegions(3), 3, { kind: { kind: "atomic" } });
    const ledger = { ...TOMBSTONE, deleted: false, metadata };
    cluster.placeRecord("a", ballotRecord(1_000, valueSibling(1_000, 1, TOMBSTONE), ledger));
    expect(await undecidedShards(cluster)).toBe(shards);
  },
);

test("a session's delete counts, although only an owner that is not scanned has it", async () => {
  const cluster = filled(10);
  cluster.place(nameOf(3), false, [cluster.node(2)], 2);
  const dot = dotOf(1, 0, 2);
  const written = { dot, stamp: siblingOf(dot).stamp, deleted: true, expiresAtMs: 0 };
  const seen = { ...written, context: null, holders: "owner" } as const;
  const session = afterWrite(NEW_SESSION, cluster.key(nameOf(3)).hash, seen, 0);
  expect((await cluster.count()).count).toBe(10);
  expect((await cluster.count({ session })).count).toBe(9);
});

test("a session that has evicted keys which a majority may lack is counted by a list", async () => {
  const evictions = { owner: { words: new Array<number>(64).fill(0), usedAtMs: 0 } };
  const session = { ...NEW_SESSION, evictions };
  expect(await filled(10).count({ session })).toMatchObject({ count: 10, tallies: 0 });
});

test("a count without a quorum fails as a list does", async () => {
  const cluster = filled(10);
  cluster.kill(cluster.node(1), cluster.node(2));
  const { failure } = await cluster.list();
  expect(failure?.status).toBe("quorum-not-reached");
  expect((await cluster.count()).failure).toEqual(failure);
  expect((await cluster.count({ level: "one" })).count).toBe(10);
});

test("no tally is requested before the cluster version has risen", async () => {
  const cluster = filled(10);
  for (const { replication } of cluster.nodes) {
    const { clusterVersion: _, ...document } = replication.membership.layout()?.document ?? {};
    const layout = compileLayout(document as Parameters<typeof compileLayout>[0]);
    Object.assign(replication.membership, { layout: () => layout });
  }
  expect(await cluster.count()).toMatchObject({ count: 10, tallies: 0 });
});
