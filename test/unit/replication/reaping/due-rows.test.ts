/** When the reaper walks, on a real store that has all the other visitors too. */
import { expect, test } from "bun:test";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { makeKey } from "../../../../src/core/base/key.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { Sibling } from "../../../../src/core/records/version.ts";
import { Scheduler } from "../../../../src/env/scheduler.ts";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import { startWorker } from "../../../../src/env/worker.ts";
import { treeWorld } from "../../../../src/replication/anti-entropy/tree-world.ts";
import { createReaping } from "../../../../src/replication/reaping/reaping.ts";
import { RowDigester } from "../../../../src/storage/contract/row-digest.ts";
import { Trees } from "../../../../src/storage/trees/trees.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { dotOf, tombstoneOf } from "../../../support/arbitraries.ts";
import { HeldPages } from "../../../support/held-pages.ts";
import { GRACE_MS, LIFE_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";
import { recordOf, storeOver } from "../../../support/store-bench.ts";

const ROWS = 1_000;

/** A node that starts after a crash, with live rows. Its layout, in which namespace 2 is deleted, arrives late. */
function started(hasSlowDisk = false) {
  const c = new ReplicationCluster(["eu"], 1);
  const { clock } = c;
  const { replication } = c.node(0);
  const { hasher } = replication.env;
  const document = replication.membership.layout()?.document;
  if (document === undefined) throw new Error("no layout");
  const known = compileLayout({ ...document, nextNamespaceId: 3 });
  const knownMs = clock.monotonicMs() + 500;
  const layout = () => (clock.monotonicMs() < knownMs ? undefined : known);
  Object.assign(replication.membership, { layout });
  const disk = new SimDisk();
  const before = storeOver(hasher, disk.open());
  for (let i = 0; i < ROWS; i++) before.write(`k${i}`, "v");
  before.store.syncNow();
  disk.crash();
  const handle = disk.open();
  const pages = new HeldPages(clock);
  if (hasSlowDisk) Object.assign(handle, { pages });
  const seen = { rows: 0 };
  const counted = <Row>(rows: Row[]): Row[] => {
    seen.rows += rows.length;
    return rows;
  };
  const { scan, scanPositions } = handle;
  handle.scan = (range) => counted([...scan(range)]);
  handle.scanPositions = (range) => counted([...scanPositions(range)]);
  const scheduler = new Scheduler(clock, () => 0);
  const partitions = () => layout()?.partitions;
  const { store, logger } = storeOver(hasher, handle, { clock, scheduler, partitions });
  const r = { ...replication, store, scheduler, lifeMs: LIFE_MS };
  const { workers } = createReaping(r, clock, GRACE_MS, 2);
  const trees = new Trees({
    store,
    digester: new RowDigester(hasher, new Uint8Array(32).fill(3)),
    world: () => (layout() ? treeWorld(known) : null),
    onUnreadable: () => undefined,
  });
  for (const worker of [...workers, ...store.workers, trees.cursor])
    startWorker(clock, logger, worker, 0);
  const write = (change: Partial<Sibling>, { namespace = 1, actors = 0, text = "a" } = {}) => {
    const key = makeKey(hasher, parseNamespaceId(namespace), text);
    const live = recordOf(hasher, 1, "");
    const stamp = Math.floor(clock.wallMs()) * 1000;
    const siblings = live.siblings.map((one) => ({ ...one, contentType: "", stamp, ...change }));
    const retired = Array.from({ length: actors }, (_, i) => dotOf(i + 2, 1, 1));
    store.write(key, { context: [...retired, ...live.context], siblings }, null);
    return key;
  };
  const pass = (graces: number) => clock.run(clock.monotonicMs() + graces * GRACE_MS);
  const expectNoMoreWalks = async (): Promise<void> => {
    const { rows } = seen;
    await pass(5);
    expect(seen.rows).toBe(rows);
  };
  return { clock, disk, handle, pages, store, trees, seen, write, pass, expectNoMoreWalks };
}

test("a start reads the table once, and writes of live rows cause no other walk", async () => {
  const { store, trees, seen, write, pass, expectNoMoreWalks } = started();
  await pass(1);
  expect(store.walk.cursors.map(({ isDone }) => isDone)).toEqual(new Array(6).fill(true));
  expect([trees.state, trees.rowsScanned, seen.rows]).toEqual(["built", ROWS, ROWS]);
  expect(store.sizes.of(1, () => true).keys).toBe(ROWS);
  write({});
  await expectNoMoreWalks();
});

test("on a slow disk the visitors wait for one shared fetch", async () => {
  const { clock, pages, seen, pass } = started(true);
  await clock.run(clock.monotonicMs() + 1_200);
  expect([pages.asked, seen.rows]).toEqual([["key order"], 0]);
  pages.release();
  await pass(1);
  // The first was for namespace 0, at which the walk begins.
  expect([pages.asked.length, seen.rows]).toEqual([2, ROWS]);
});

test("a tombstone and a later expiry cause one walk each, when they are due", async () => {
  const { clock, store, seen, write, pass, expectNoMoreWalks } = started();
  await pass(1);
  write({ deleted: true });
  write({ expiresAtMs: Math.floor(clock.wallMs()) + 3 * GRACE_MS }, { text: "b" });
  await pass(3);
  expect([store.usage().rows, seen.rows]).toEqual([ROWS + 1, 2 * ROWS + 2]);
  await pass(2);
  expect([store.usage().rows, seen.rows]).toEqual([ROWS, 3 * ROWS + 3]);
  await expectNoMoreWalks();
});

test("a long context is compacted, and a tombstone that arrives late is reaped once it is quiet", async () => {
  const { store, write, pass, expectNoMoreWalks } = started();
  await pass(1);
  const key = write({}, { actors: 3 });
  await pass(2);
  expect(store.read(key)).toMatchObject({ record: { context: [{ counter: 1 }] } });
  write({ deleted: true, stamp: 1 });
  await pass(2);
  expect(store.read(key).state).toBe("absent");
  await expectNoMoreWalks();
});

test("a late row of a deleted namespace is removed without a walk", async () => {
  const { store, seen, write, pass } = started();
  await pass(1);
  write({}, { namespace: 2 });
  await pass(1);
  expect([store.usage().rows, seen.rows]).toEqual([ROWS, ROWS + 1]);
});

test("a tombstone that the walk saw overwritten is counted and reaped after a rollback", async () => {
  const { disk, store, write, pass } = started();
  write({ deleted: true });
  store.syncNow();
  const { scanHeads } = store;
  store.scanHeads = (request) => {
    if (request.namespace !== 1) return scanHeads(request);
    store.scanHeads = scanHeads;
    write({});
    disk.fullCommits = 1;
    return scanHeads(request);
  };
  await pass(0.5);
  expect(store.counters.rollbacks).toBe(1);
  expect([store.usage().keys, store.sizes.of(1, () => true).keys]).toEqual([ROWS, ROWS]);
  await pass(2);
  expect(store.usage().rows).toBe(ROWS);
});

test("a damaged namespace id hides no namespace of the layout from any visitor", async () => {
  const { handle, store, trees, pass } = started();
  handle.namespaceAfter = (after) => (after < 65 ? 65 : null);
  await pass(1);
  expect([trees.rowsScanned, store.sizes.of(1, () => true).keys]).toEqual([ROWS, ROWS]);
});

test("a broken page in a deleted namespace stops the counts, but not the trees", async () => {
  const { handle, store, trees, write, pass } = started();
  write({}, { namespace: 2 });
  const { scan } = handle;
  handle.scan = (range) => {
    if (range.namespace === 2) throw new SqliteError("corrupt", "page 7");
    return scan(range);
  };
  await pass(7);
  expect([trees.state, store.sizes.isCounted]).toEqual(["built", false]);
});

/** Two owners of tombstones that are past their grace period. */
function pair(keys: number): ReapingCluster {
  const c = new ReapingCluster(2, 2, {}, 128);
  const dead = tombstoneOf(dotOf(1, 1, 1), { stamp: 1 });
  for (const { store } of c.nodes)
    for (let i = 0; i < keys; i++)
      store.write(c.key(`k${i}`), { context: [dead.dot], siblings: [dead] }, null);
  return c;
}

test("the trees go on without a reaper that waits for a member, which then misses no row", async () => {
  const c = pair(ROWS);
  const { store, trees } = c.node(0);
  for (const { id } of c.nodes) c.down.add(id);
  await c.pass(GRACE_MS);
  while (trees.step(100));
  expect(trees.rowsScanned).toBe(ROWS);
  const reaper = store.walk.cursors.find(({ name }) => name === "reaper");
  expect([reaper?.hasPassed(c.key("k0")), reaper?.isDone]).toEqual([true, false]);
  c.down.clear();
  await c.pass(GRACE_MS);
  expect(store.rows.size).toBe(0);
  await c.stop();
});

test("due rows that wait for a member count as a backlog, also between walks", async () => {
  const c = pair(0);
  const backlogMs = () => c.reapers[0]?.reaper.backlogMs;
  await c.pass(GRACE_MS);
  c.down.add(c.node(1).id);
  await c.pass(GRACE_MS);
  expect(backlogMs()).toBe(0);
  const dead = tombstoneOf(dotOf(1, 1, 1), { stamp: 1 });
  c.node(0).store.write(c.key("k"), { context: [dead.dot], siblings: [dead] }, null);
  await c.pass(GRACE_MS);
  expect(backlogMs()).toBeGreaterThan(GRACE_MS);
  await c.stop();
});

test("a trickle of due rows does not keep a large table walking", async () => {
  const { seen, write, pass } = started();
  // Enough for a rest of a quarter of the grace period. Small tables are walked 24 times in that period.
  const rows = 2_000 + GRACE_MS / 2;
  for (let i = ROWS; i < rows; i++) write({}, { text: `k${i}` });
  for (let i = 0; i < 24; i++) {
    write({ deleted: true, stamp: 1 });
    await pass(1 / 24);
  }
  expect(Math.round(seen.rows / rows)).toBe(4);
});

test("a row that another node has to reap causes no walk until the layout changes", async () => {
  const c = pair(1);
  const [first, second] = c.positions("k0").owners.map(({ node }) => node);
  const layout = second?.replication.membership.layout();
  if (!(first && second && layout)) throw new Error("no owners");
  first.store.rows.clear();
  await c.pass(GRACE_MS);
  const scanHeads = second.store.scanHeads.bind(second.store);
  let walks = 0;
  second.store.scanHeads = (request) => {
    if (request.namespace === 1) walks++;
    return scanHeads(request);
  };
  await c.pass(GRACE_MS);
  expect(walks).toBe(0);
  const next = compileLayout(layout.document);
  Object.assign(second.replication.membership, { layout: () => next });
  await c.pass(GRACE_MS);
  expect(walks).toBe(1);
  await c.stop();
});
