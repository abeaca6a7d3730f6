import { expect, test } from "bun:test";
import {
  ballotRecord,
  promiseRecord,
  TOMBSTONE,
  valueSibling,
} from "../../../../src/core/atomic/columns.ts";
import { SCAN_READ_ROWS_MAX } from "../../../../src/core/base/limits.ts";
import { mergeRecords } from "../../../../src/core/records/record.ts";
import { afterWrite, NEW_SESSION } from "../../../../src/core/records/session.ts";
import { scanLocal } from "../../../../src/replication/list/scan-local.ts";
import { DISPUTED_KEYS_MAX } from "../../../../src/replication/list/skipped-rows.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { COUNTERS } from "../../../support/counter-requests.ts";
import { ListCluster, type ListOptions, threeRegions } from "../../../support/list-cluster.ts";

const nameOf = (n: number): string => `k${String(n).padStart(5, "0")}`;
const namesOf = (from: number, count: number): string[] =>
  Array.from({ length: count }, (_, n) => nameOf(from + n));

/** The keys from 0 to `count` are deleted, except for `live`. */
function clusterOf(count: number, live: readonly number[] = []): ListCluster {
  const cluster = new ListCluster(threeRegions(3));
  for (let n = 0; n < count; n++) cluster.place(nameOf(n), live.includes(n), cluster.nodes, 2);
  return cluster;
}

/** Lists, and counts the rows that all stores have read for it. */
async function listCounting(
  cluster: ListCluster,
  options: ListOptions = {},
): Promise<{ names: string[]; read: number; scans: number }> {
  let read = 0;
  for (const { store } of cluster.nodes) {
    const scanHeads = Object.getPrototypeOf(store).scanHeads.bind(store) as typeof store.scanHeads;
    store.scanHeads = (...request) => {
      const found = scanHeads(...request);
      read += found.rows.length;
      return found;
    };
  }
  const { pages, failure, scans } = await cluster.list(options);
  expect(failure).toBeNull();
  return { names: pages.flat(), read, scans };
}

/** The names that the first node's scan shows, after one that has found its runs. */
async function scanned(cluster: ListCluster, deadAtMs = cluster.clock.wallMs()): Promise<string[]> {
  const range = { namespace: cluster.namespace.id, start: new Uint8Array(0), end: null };
  const message = { ...range, layoutVersion: 1, reverse: false, limit: 1000, deadAtMs };
  const scan = () => cluster.settle(scanLocal(cluster.node(0).replication, message));
  await scan();
  return (await scan()).rows.map(({ key }) => new TextDecoder().decode(key));
}

test.each([false, true])(
  "a repeated list reads no dead row before, between or after its keys (reverse: %p)",
  async (reverse) => {
    const live = [300, 301, 600];
    const cluster = clusterOf(900, live);
    const names = (reverse ? live.toReversed() : live).map(nameOf);
    expect((await listCounting(cluster, { reverse, limit: 10 })).names).toEqual(names);
    const again = { names, read: 2 * live.length, scans: 2 };
    expect(await listCounting(cluster, { reverse, limit: 10 })).toEqual(again);
    expect(await listCounting(cluster, { reverse: !reverse, limit: 10 })).toEqual({
      ...again,
      names: names.toReversed(),
    });
  },
);

test("a queue's poll reads only the keys that were written since the last one", async () => {
  const cluster = clusterOf(500);
  await cluster.list();
  for (let round = 0; round < 40; round++) {
    // One job comes late, into the middle of the run.
    const jobs = [`${nameOf(7 * round)}x`, nameOf(500 + round)];
    for (const name of jobs) await cluster.put(0, name, "job");
    expect(await listCounting(cluster)).toEqual({ names: jobs, read: 4, scans: 2 });
    for (const name of jobs) cluster.place(name, false, cluster.nodes);
    expect(await listCounting(cluster)).toEqual({ names: [], read: 4, scans: 2 });
  }
  expect(cluster.node(0).replication.deadRuns.size).toBe(1);
});

test("expired keys are skipped by the time of the coordinator, not by that of the replica", async () => {
  const cluster = new ListCluster(threeRegions(3));
  const expiresAtMs = cluster.clock.wallMs() + 1_000;
  const dot = dotOf(1, 0, 1);
  const record = { context: [dot], siblings: [siblingOf(dot, { expiresAtMs })] };
  const names = namesOf(0, 40);
  for (const name of names) cluster.placeRecord(name, record);
  expect(await scanned(cluster, expiresAtMs + 1_000)).toEqual([]);
  expect((await cluster.list()).pages).toEqual([names]);
  await cluster.clock.run(cluster.clock.monotonicMs() + 2_000);
  await cluster.list();
  expect(await listCounting(cluster)).toEqual({ names: [], read: 0, scans: 2 });
  expect(await scanned(cluster, expiresAtMs - 1)).toEqual(names);
});

test.each([
  ["atomic", { kind: { kind: "atomic" } }],
  ["counters", COUNTERS],
] as const)("deleted %s keys are skipped", async (_kind, options) => {
  const cluster = new ListCluster(threeRegions(3), 3, options);
  const change = { op: "add", by: 1, min: null, max: null, expiresAtMs: 0 } as const;
  for (const name of namesOf(0, 21)) {
    const { content: _, ...terms } = cluster.putRequest(name, "");
    await cluster.settle(cluster.node(0).coordinator.change({ ...terms, change }));
    if (name !== nameOf(20)) await cluster.put(0, name, "", { deleted: true, contentType: "" });
  }
  await cluster.clock.run(cluster.clock.monotonicMs() + 1_000);
  await cluster.list();
  expect(await listCounting(cluster)).toEqual({ names: [nameOf(20)], read: 2, scans: 2 });
});

test("a deleted atomic key is not skipped while it has an intent, a decision or a higher promise", async () => {
  const cluster = new ListCluster(threeRegions(3), 3, { kind: { kind: "atomic" } });
  const rowOf = (metadata: string) =>
    ballotRecord(1_000, valueSibling(1_000, 1, TOMBSTONE), {
      ...TOMBSTONE,
      deleted: false,
      metadata,
    });
  for (const name of namesOf(0, 80)) cluster.placeRecord(name, rowOf(""));
  cluster.placeRecord(nameOf(20), rowOf('{"intent":true}'));
  cluster.placeRecord(nameOf(40), rowOf('{"decisions":true}'));
  cluster.placeRecord(nameOf(60), mergeRecords(rowOf(""), promiseRecord(2)));
  expect(await scanned(cluster)).toEqual([20, 40, 60].map(nameOf));
});

test("rows that are unreadable, rebuilding or not durable are not skipped", async () => {
  const cluster = clusterOf(100);
  const { store, replication } = cluster.node(0);
  const keyOf = (n: number) => cluster.key(nameOf(n));
  store.unreadable.add(keyOf(20).id);
  expect(await scanned(cluster)).toEqual([nameOf(20)]);

  // The loss of this row shows only after it has become part of a run.
  replication.rebuild.noteUnreadable(keyOf(50));
  expect(await scanned(cluster)).toEqual([20, 50].map(nameOf));

  cluster.place(nameOf(80), true, cluster.nodes, 3);
  store.autoCommit = false;
  store.write(keyOf(80), store.rows.get(keyOf(0).id)?.record as never, null);
  const listing = scanned(cluster);
  cluster.clock.after(1, () => store.commit());
  // The first scan has read the tombstone, and waits for its commit. The runs on both sides of it are still apart.
  expect(replication.deadRuns.size).toBe(4);
  expect(await listing).toEqual([20, 50].map(nameOf));
  expect(replication.deadRuns.size).toBe(3);
});

test("a replica that has missed deletes brings no key back, and costs few single reads", async () => {
  const cluster = clusterOf(300);
  await cluster.list({ at: cluster.node(1) });
  await cluster.list({ at: cluster.node(2) });
  for (const name of namesOf(50, 200)) cluster.place(name, true, [cluster.node(0)], 1);
  expect((await cluster.list({ limit: 4 })).pages).toEqual([[]]);
  const reads = cluster.node(0).sent.filter(({ kind }) => kind === "read");
  expect(new Set(reads.map(({ fields }) => fields[2])).size).toBe(DISPUTED_KEYS_MAX);
});

test("a session finds its write that one owner holds, although a majority has an older delete", async () => {
  const cluster = clusterOf(40);
  await cluster.list();
  const name = nameOf(20);
  cluster.place(name, true, [cluster.node(2)], 3);
  const written = { dot: dotOf(1, 0, 3), stamp: 1, deleted: false, expiresAtMs: 0, context: null };
  const sessionOf = (holders: "owner" | "majority") =>
    afterWrite(NEW_SESSION, cluster.key(name).hash, { ...written, holders }, 0);
  expect((await listCounting(cluster, { session: sessionOf("owner") })).names).toEqual([name]);
  cluster.place(name, true, cluster.nodes, 3);
  expect(await listCounting(cluster, { session: sessionOf("majority") })).toEqual({
    names: [name],
    read: 2,
    scans: 2,
  });
});

test("a first scan ends after a bounded number of rows, with one at which the list continues", async () => {
  const cluster = clusterOf(SCAN_READ_ROWS_MAX + 500, [SCAN_READ_ROWS_MAX + 499]);
  const range = { namespace: cluster.namespace.id, start: new Uint8Array(0), end: null };
  const message = { ...range, layoutVersion: 1, reverse: false, limit: 10, deadAtMs: 0 };
  const response = await cluster.settle(scanLocal(cluster.node(0).replication, message));
  expect(response).toMatchObject({ more: true, isSpent: true, rows: [expect.anything()] });
  expect((await cluster.list({ limit: 10 })).pages).toEqual([[nameOf(SCAN_READ_ROWS_MAX + 499)]]);
});

test("a run that is written all over is forgotten instead of split at each key", async () => {
  const cluster = clusterOf(320);
  await cluster.list();
  const { deadRuns } = cluster.node(0).replication;
  for (let n = 0; n < 320; n += 2) cluster.place(nameOf(n), true, cluster.nodes, 3);
  expect(deadRuns.size).toBe(0);
});
