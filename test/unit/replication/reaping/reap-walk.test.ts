/** The reaper's walk: what it keeps in memory, and where it resumes. */
import { afterEach, expect, test } from "bun:test";
import type { Key } from "../../../../src/core/base/key.ts";
import { REAP_KEYS_MAX } from "../../../../src/core/base/limits.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { dotOf, siblingOf, tombstoneOf } from "../../../support/arbitraries.ts";
import { GRACE_MS, LIFE_MS, QUIET_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";

const KEYS = 1_000;
/** Enough for a pause between walks, and all rounds. */
const WALK_MS = 1_000;

let running: ReapingCluster | null = null;
afterEach(async () => {
  await running?.stop();
  running = null;
});

/** One node, with tombstones that are due, all at once, as soon as it has been quiet for long enough. */
function clusterOfOne() {
  const c = new ReapingCluster(1, 1, {}, 4);
  running = c;
  const [one] = c.reapers;
  if (one === undefined) throw new Error("no node");
  const stamp = Math.floor(c.clock.wallMs() - GRACE_MS - LIFE_MS) * 1000;
  for (let i = 0; i < KEYS; i++) {
    const dead = tombstoneOf(dotOf(1, 1, i + 1), { stamp });
    one.node.store.write(c.key(`k${i}`), { context: [dead.dot], siblings: [dead] }, null);
  }
  /** Before each page of a walk: the records found so far that are not reaped yet. */
  const found: number[] = [];
  const { store } = one.node;
  const scanHeads = store.scanHeads.bind(store);
  let rowsFound = 0;
  store.scanHeads = (request) => {
    found.push(rowsFound - (KEYS - store.rows.size));
    const page = scanHeads(request);
    if (one.reaping.quiet.isQuietRow(store.lastSequence())) rowsFound += page.rows.length;
    return page;
  };
  return { c, one, found, rowsFound: () => rowsFound };
}

test("scans no more rows while all rounds are full, so the backlog is bounded", async () => {
  const { c, one, found } = clusterOfOne();
  await c.pass(QUIET_MS + LIFE_MS + WALK_MS);
  expect(one.node.store.rows.size).toBe(0);
  expect(Math.max(...found)).toBeLessThanOrEqual(REAP_KEYS_MAX);
});

test("a walk is finished before the next one begins: nothing is found twice", async () => {
  const { c, one, rowsFound } = clusterOfOne();
  await c.pass(QUIET_MS + LIFE_MS + WALK_MS);
  expect(one.node.store.rows.size).toBe(0);
  expect(rowsFound()).toBe(KEYS);
});

// Regression: the walk restarted under each layout, and never finished while namespaces were being created.
test("resumes where it was when the layout changes", async () => {
  const c = new ReapingCluster(1, 1);
  running = c;
  const { store, replication } = c.node(0);
  const { membership } = replication;
  const document = membership.layout()?.document;
  if (document === undefined) throw new Error("no layout");
  const texts = Array.from({ length: KEYS }, (_, i) => `k${i}`);
  texts.sort();
  const last = texts.at(-1) ?? "";
  const stamp = Math.floor(c.clock.wallMs() - GRACE_MS - LIFE_MS) * 1000;
  for (const text of texts) {
    const of = text === last ? tombstoneOf : siblingOf;
    const sibling = of(dotOf(1, 1, 1), { stamp });
    store.write(c.key(text), { context: [sibling.dot], siblings: [sibling] }, null);
  }
  // With every third page, of which a whole walk takes five.
  const { scanHeads } = store;
  let pages = 0;
  store.scanHeads = (request) => {
    if (++pages % 3 === 0) {
      const next = compileLayout({ ...document, version: document.version + pages });
      Object.assign(membership, { layout: () => next });
    }
    return scanHeads.call(store, request);
  };
  await c.pass(QUIET_MS + GRACE_MS);
  expect(store.rows.size).toBe(KEYS - 1);
});

// Regression: the walk restarted after each outage, and never finished.
test("resumes where it was after a member was briefly down", async () => {
  const c = new ReapingCluster(2, 1);
  running = c;
  const [one, other] = c.nodes;
  if (one === undefined || other === undefined) throw new Error("no nodes");
  const texts = Array.from({ length: KEYS }, (_, i) => `k${i}`)
    .filter((text) => c.owners(text)[0] === one.id)
    .sort();
  const last = texts.at(-1) ?? "";
  const stamp = Math.floor(c.clock.wallMs() - GRACE_MS - LIFE_MS) * 1000;
  for (const text of texts) {
    const of = text === last ? tombstoneOf : siblingOf;
    const sibling = of(dotOf(1, 1, 1), { stamp });
    one.store.write(c.key(text), { context: [sibling.dot], siblings: [sibling] }, null);
  }
  // The other one is away after every second page, of which a whole walk takes three.
  const { scanHeads } = one.store;
  let pages = 0;
  one.store.scanHeads = (request) => {
    if (++pages % 2 === 0) {
      c.down.add(other.id);
      c.clock.after(200, () => c.down.delete(other.id));
    }
    return scanHeads.call(one.store, request);
  };
  await c.pass(QUIET_MS + GRACE_MS);
  expect(one.store.rows.size).toBe(texts.length - 1);
});

test("retries the due records when a member did not respond to the round", async () => {
  const c = new ReapingCluster(2, 1);
  running = c;
  const [owner] = c.positions("k").owners;
  if (owner === undefined) throw new Error("no owner");
  const dead = tombstoneOf(dotOf(1, 1, 1), {
    stamp: Math.floor(c.clock.wallMs() - GRACE_MS - LIFE_MS) * 1000,
  });
  owner.node.store.write(c.key("k"), { context: [dead.dot], siblings: [dead] }, null);
  let asked = 0;
  c.drop = (_from, _to, kind) => (kind === "reapAsk" && ++asked < 3 ? "refuse" : "deliver");
  const { scanHeads } = owner.node.store;
  let pages = 0;
  owner.node.store.scanHeads = (request) => {
    if (asked > 0) pages++;
    return scanHeads.call(owner.node.store, request);
  };
  while (c.holders("k").length > 0) await c.pass(10);
  expect([asked, pages]).toEqual([3, 0]);
});

test("removes the rows of a deleted namespace wherever they are, and no others", async () => {
  const c = new ReapingCluster(2, 1);
  running = c;
  const layout = c.node(0).replication.membership.layout();
  if (layout === undefined) throw new Error("no layout");
  const [existing, deleted, notYetKnown] = [1, 2, 3].map((id) => {
    c.namespace = { ...c.namespace, id: id as never };
    const key = c.key("k");
    const live = siblingOf(dotOf(1, 1, 1));
    for (const { store } of c.nodes) {
      store.write(key, { context: [live.dot], siblings: [live] }, null);
    }
    return key.id;
  });
  const next = compileLayout({ ...layout.document, nextNamespaceId: 3 });
  let isSure = false;
  for (const { reaping } of c.reapers) {
    Object.assign(reaping.r.membership, { layout: () => (isSure ? next : undefined) });
  }
  await c.pass(WALK_MS);
  for (const { store } of c.nodes) expect(store.rows.has(deleted ?? "")).toBe(true);
  isSure = true;
  await c.pass(WALK_MS);
  for (const { store } of c.nodes) {
    expect([...store.rows.keys()]).toEqual([existing ?? "", notYetKnown ?? ""]);
  }
});

// Regression: the disk stayed full while any node was down, although these rows need no agreement.
test("removes the rows of a deleted namespace while a member is down", async () => {
  const c = new ReapingCluster(2, 1);
  running = c;
  const { store, replication } = c.node(0);
  const layout = replication.membership.layout();
  if (layout === undefined) throw new Error("no layout");
  c.down.add(c.node(1).id);
  const live = siblingOf(dotOf(1, 1, 1));
  for (const id of [1, 2]) {
    c.namespace = { ...c.namespace, id: id as never };
    store.write(c.key("k"), { context: [live.dot], siblings: [live] }, null);
  }
  const next = compileLayout({ ...layout.document, nextNamespaceId: 3 });
  Object.assign(replication.membership, { layout: () => next });
  await c.pass(WALK_MS);
  expect([...store.rows.values()].map(({ key }) => Number(key.namespace))).toEqual([1]);
});

test("removes large rows of a deleted namespace a few at a time, and damaged ones too", async () => {
  const c = new ReapingCluster(1, 1);
  running = c;
  const { reaping } = c.reapers[0] as (typeof c.reapers)[0];
  const { store } = c.node(0);
  const layout = c.node(0).replication.membership.layout();
  if (layout === undefined) throw new Error("no layout");
  c.namespace = { ...c.namespace, id: 2 as never };
  const value = new Uint8Array(5 * 1024 * 1024);
  for (const name of ["a", "b", "c", "bad value", "damaged"]) {
    const live = { ...siblingOf(dotOf(1, 1, 1)), value, valueBytes: value.length };
    store.write(c.key(name), { context: [live.dot], siblings: [live] }, null);
  }
  store.unreadable.add(c.key("damaged").id);
  // Its head is sound, so only a read of the value finds the damage.
  const read = store.read.bind(store);
  const isBad = (key: Key): boolean => key.id === c.key("bad value").id && store.rows.has(key.id);
  store.read = (key) => (isBad(key) ? { state: "unknown", sequence: 0 } : read(key));
  const next = compileLayout({ ...layout.document, nextNamespaceId: 3 });
  Object.assign(reaping.r.membership, { layout: () => next });
  const { remove } = store;
  const taken: number[] = [];
  store.remove = (rows, values) => {
    const whole = rows.filter(({ key }) => !isBad(key));
    if (whole.length > 0) taken.push(whole.length);
    return whole.length < rows.length ? [false] : remove.call(store, rows, values);
  };
  await c.pass(WALK_MS);
  expect([...store.rows.keys()]).toEqual([]);
  expect(taken).toEqual([1, 1, 1]);
});

test("takes large values a few at a time: every owner reads each of them whole", async () => {
  const c = new ReapingCluster(1, 1);
  running = c;
  const { store } = c.node(0);
  const value = new Uint8Array(5 * 1024 * 1024);
  const expiresAtMs = c.clock.wallMs() - GRACE_MS - LIFE_MS;
  for (const name of ["a", "b", "c"]) {
    const ended = siblingOf(dotOf(1, 1, 1), {
      value,
      valueBytes: value.length,
      expiresAtMs,
      stamp: expiresAtMs * 1_000,
    });
    store.write(c.key(name), { context: [ended.dot], siblings: [ended] }, null);
  }
  const { remove } = store;
  const taken: number[] = [];
  store.remove = (rows, values) => {
    if (rows.length > 0) taken.push(rows.length);
    return remove.call(store, rows, values);
  };
  await c.pass(QUIET_MS + GRACE_MS + WALK_MS);
  expect([...store.rows.keys()]).toEqual([]);
  expect(taken).toEqual([1, 1, 1]);
});

test("is no longer postponed when all members are back and nothing is due", async () => {
  const c = new ReapingCluster(3);
  running = c;
  await c.pass(WALK_MS);
  c.down.add(c.node(2).id);
  await c.pass(WALK_MS);
  expect(c.reapers[0]?.reaper.status()).toMatchObject({ state: "postponed" });
  c.down.delete(c.node(2).id);
  expect(c.reapers[0]?.reaper.status()).toMatchObject({ state: "resting", postponed: null });
  await c.pass(10 * GRACE_MS);
  expect(c.reapers[0]?.reaper.status()).toMatchObject({ postponed: null });
});
