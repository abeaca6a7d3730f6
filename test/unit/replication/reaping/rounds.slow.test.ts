/** Overlapping rounds, their share of the thread, and what is checked after a wait. */
import { afterEach, expect, test } from "bun:test";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { LAG } from "../../../../src/env/scheduler.ts";
import { sleep, startWorker } from "../../../../src/env/worker.ts";
import { DataGuard } from "../../../../src/replication/data-guard.ts";
import { ExpiredValues } from "../../../../src/replication/reaping/expired-values.ts";
import { dotOf, siblingOf, tombstoneOf } from "../../../support/arbitraries.ts";
import { HeldPages } from "../../../support/held-pages.ts";
import { byName } from "../../../support/peer-messages.ts";
import { GRACE_MS, LIFE_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const DEAD = tombstoneOf(dotOf(1, 1, 1), { stamp: 1 });
const EXPIRED = siblingOf(dotOf(1, 1, 1), { stamp: 1, expiresAtMs: 1 });
let c: ReapingCluster;
afterEach(() => c.stop());

/** Two owners of dead rows that node 0 has to reap. Returns the keys. */
function start(count: number, sibling = DEAD, roundKeys?: number): string[] {
  c = new ReapingCluster(2, 2, {}, roundKeys);
  const texts: string[] = [];
  for (let i = 0; texts.length < count; i++)
    if (c.owners(`k${i}`)[0] === c.node(0).id) texts.push(`k${i}`);
  for (const node of c.nodes) for (const text of texts) write(node, text, sibling);
  return texts;
}

function write({ store }: FakeNode, text: string, sibling = DEAD): void {
  store.write(c.key(text), { context: [sibling.dot], siblings: [sibling] }, null);
}

function pagesOf({ store }: FakeNode, isHolding = false): HeldPages {
  const pages = Object.assign(new HeldPages(c.clock), { isHolding });
  store.readAhead = pages.readAhead;
  return pages;
}

function changeLayout({ replication: { membership } }: FakeNode, change = {}): void {
  const layout = membership.layout();
  const next = layout && compileLayout({ ...layout.document, ...change });
  Object.assign(membership, { layout: () => next });
}

/** Delays the questions to node 1, and records the most keys that were in them at once. */
function delayAsks(ms: number): { most: number } {
  const { handlers } = c.node(1);
  const { reapAsk } = handlers;
  const keys = { now: 0, most: 0 };
  const delayed: typeof reapAsk = async (fields, context) => {
    keys.now += keysIn(fields);
    keys.most = Math.max(keys.most, keys.now);
    await sleep(c.clock, ms);
    keys.now -= keysIn(fields);
    return (await reapAsk?.(fields, context)) ?? [];
  };
  Object.assign(handlers, { reapAsk: delayed });
  return keys;
}

const keysIn = (fields: WireFields): number => (fields[2] as WireFields).length / 5;
const rowCounts = (): number[] => c.nodes.map(({ store }) => store.rows.size);

test("rounds overlap, in messages of at most 128 keys", async () => {
  start(1_100);
  const keys = delayAsks(100);
  await c.pass(GRACE_MS);
  expect([rowCounts(), keys.most]).toEqual([[0, 0], 1_024]);
  const sent = c.node(0).sent.filter(({ kind }) => kind.startsWith("reap"));
  expect(Math.max(...sent.map(({ fields }) => keysIn(fields)))).toBe(128);
});

test.each([
  [100, 16],
  [200, 2],
  [300, 2],
])("if a member responds after %d of 500 ms, %d rounds overlap", async (ms, rounds) => {
  start(100, DEAD, 1);
  const keys = delayAsks(ms);
  await c.pass(GRACE_MS);
  expect(keys.most).toBe(rounds);
});

test("a backlog is shown, and raises the share on all members once the table grows", async () => {
  start(500, DEAD, 256);
  const reaper = c.reapers[0]?.reaper;
  const outpaced = () => c.nodes.map(({ replication }) => replication.scheduler.isOutpaced);
  c.drop = (_from, _to, kind) => (kind === "reapAsk" ? "lose-answer" : "deliver");
  await c.pass(GRACE_MS);
  expect([reaper?.isBehind, outpaced()]).toEqual([false, [false, false]]);
  write(c.node(0), "new", siblingOf(dotOf(1, 1, 1)));
  await c.pass(12 * LIFE_MS);
  expect([reaper?.isBehind, outpaced()]).toEqual([true, [true, true]]);
  c.drop = () => "deliver";
  await c.pass(2 * GRACE_MS);
  expect([rowCounts(), reaper?.backlogMs, outpaced()]).toEqual([[1, 0], 0, [false, false]]);
});

test("the share falls again once the table shrinks, although it is still larger than before", async () => {
  start(500, DEAD, 256);
  const { store, replication } = c.node(0);
  c.drop = (_from, _to, kind) => (kind === "reapAsk" ? "lose-answer" : "deliver");
  await c.pass(GRACE_MS);
  const isOutpacedAt = async (rows: number): Promise<boolean> => {
    store.usage = () => ({ rows, bytes: 0 });
    await c.pass(12 * LIFE_MS);
    return replication.scheduler.isOutpaced;
  };
  expect(await isOutpacedAt(1_000)).toBe(true);
  expect(await isOutpacedAt(900)).toBe(false);
  expect(await isOutpacedAt(1_000)).toBe(true);
});

test.each([
  [LAG.overdue, [128, 128, 128]],
  [LAG.outpaced, [384]],
])("at a lag of %d, commits remove %j rows", async (lag, expected) => {
  start(384);
  const { store, replication } = c.node(0);
  const remove = store.remove.bind(store);
  const commits: number[] = [];
  store.remove = (rows, values) => {
    if (rows.length > 0) commits.push(rows.length);
    return remove(rows, values);
  };
  replication.scheduler.noteBehind(lag);
  await c.pass(GRACE_MS);
  expect(commits).toEqual([...expected]);
});

test("a member that gives housekeeping no turn still responds", async () => {
  start(1);
  const { scheduler } = c.node(1).replication;
  const run = scheduler.run.bind(scheduler);
  scheduler.run = (...all) => sleep(c.clock, GRACE_MS).then(() => run(...all)) as never;
  await c.pass(GRACE_MS);
  expect(rowCounts()).toEqual([0, 0]);
  scheduler.run = run;
  await c.pass(GRACE_MS);
});

function startFreeing(node: FakeNode): ExpiredValues {
  const r = node.replication;
  const parts = { r, keptMs: 1, isOverQuota: () => true, getAtomic: async () => true };
  const worker = new ExpiredValues(parts);
  Object.assign(node.handlers, byName(worker.handlers(new DataGuard(r, () => null))));
  return worker;
}

for (const kind of ["reapAsk", "reapDo", "freeAsk", "freeDo"] as const) {
  test.each(["nothing", "age", "layout", "row"])(
    `${kind} is checked after its read-ahead: a change of %s`,
    async (change) => {
      const [text = ""] = start(1, EXPIRED);
      c.drop = () => "refuse";
      await c.pass(GRACE_MS);
      const node = c.node(1);
      const key = c.key(text);
      startFreeing(node);
      const pages = pagesOf(node, true);
      const reap = c.node(0).sent.find((one) => one.kind === "reapAsk")?.fields ?? [];
      const free = [reap[0] ?? 0, key.namespace, [key.bytes, node.store.digestOf(key)]];
      const diesMs = c.clock.monotonicMs() + (change === "age" ? 5 : LIFE_MS);
      const context = { from: c.node(0).id, timeoutMs: 500, diesMs };
      const response = node.handlers[kind]?.(kind.startsWith("reap") ? reap : free, context);
      await c.pass(10);
      if (change === "layout") changeLayout(node, { version: 99 });
      if (change === "row") write(node, text, siblingOf(dotOf(1, 1, 2)));
      const row = node.store.rows.get(key.id);
      pages.release();
      const said = String(await c.settle(Promise.resolve(response).catch(() => "refused")));
      const hasAgreed = said === (kind === "reapAsk" ? "0" : "true");
      expect(hasAgreed || node.store.rows.get(key.id) !== row).toBe(change === "nothing");
    },
  );
}

test("both owners read ahead before they judge and before they remove", async () => {
  const [text] = start(1);
  const pages = c.nodes.map((node) => pagesOf(node));
  await c.pass(GRACE_MS);
  for (const { asked } of pages)
    expect(asked.filter((one) => one !== "key order")).toEqual([`read ${text}`, `remove ${text}`]);
});

test("freeing reads ahead", async () => {
  const [text] = start(1, EXPIRED);
  await c.stop();
  const pages = pagesOf(c.node(0));
  const worker = startWorker(c.clock, c.node(0).replication.env.logger, startFreeing(c.node(0)), 0);
  await c.pass(50);
  await c.settle(worker.stop());
  expect(pages.asked).toEqual(["key order", `remove ${text}`]);
});

test("each row of a deleted namespace is read ahead once", async () => {
  start(0);
  const pages = pagesOf(c.node(0));
  c.namespace = { ...c.namespace, id: 2 as never };
  for (let i = 0; i < 300; i++) write(c.node(0), `k${i}`);
  changeLayout(c.node(0), { nextNamespaceId: 3 });
  await c.pass(LIFE_MS);
  expect(rowCounts()).toEqual([0, 0]);
  expect(pages.asked.filter((one) => one.startsWith("remove")).length).toBe(300);
});
