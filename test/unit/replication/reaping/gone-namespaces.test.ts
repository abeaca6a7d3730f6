import { expect, test } from "bun:test";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import { GoneNamespaces } from "../../../../src/replication/reaping/gone-namespaces.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { ReapingCluster } from "../../../support/reaping-cluster.ts";

const ROWS = 300;

/** A node with rows in these namespaces. Its newest layout has only the first. */
async function deletedThree(ids = [1, 2, 3, 4], nextNamespaceId = 5) {
  const c = new ReapingCluster(1, 1);
  await c.stop();
  const { reaping } = c.reapers[0] as (typeof c.reapers)[0];
  const { store, replication } = c.node(0);
  const layout = replication.membership.layout();
  if (layout === undefined) throw new Error("no layout");
  const live = siblingOf(dotOf(1, 1, 1));
  for (const id of ids) {
    c.namespace = { ...c.namespace, id: id as never };
    for (let i = 0; i < ROWS; i++) {
      store.write(c.key(`k${i}`), { context: [live.dot], siblings: [live] }, null);
    }
  }
  const next = compileLayout({ ...layout.document, nextNamespaceId });
  Object.assign(reaping.r.membership, { layout: () => next });
  const rows = () => {
    const counts: Record<number, number> = {};
    for (const { key } of store.rows.values()) {
      counts[key.namespace] = (counts[key.namespace] ?? 0) + 1;
    }
    return counts;
  };
  const worker = new GoneNamespaces(reaping);
  return { gone: { step: () => c.settle(worker.step()) }, store, rows };
}

test("rows of deleted namespaces are removed in quick steps, and then the worker rests", async () => {
  const { gone, rows } = await deletedThree();
  let steps = 1;
  while ((await gone.step()) < 1_000) steps++;
  expect(rows()).toEqual({ 1: ROWS });
  // Three pages each, and one scan that finds no more.
  expect(steps).toBe(10);
});

test("a namespace with an unreadable page does not block the others", async () => {
  const { gone, store, rows } = await deletedThree();
  const { scanHeads } = store;
  store.scanHeads = (request) => {
    if (request.namespace === 3) throw new SqliteError("corrupt", "a broken page");
    return scanHeads.call(store, request);
  };
  while ((await gone.step()) < 1_000);
  expect(rows()).toEqual({ 1: ROWS, 3: ROWS });
});

test("the gaps between ids cost nothing, and rows of a newer layout are kept", async () => {
  const newer = 0xffff_ff7a;
  const ids = [1, 2, 2 ** 30 + 122, 2 ** 31 + 122, newer];
  const { gone, rows } = await deletedThree(ids, 2 ** 31 + 123);
  for (let steps = 1; steps < 10; steps++) expect(await gone.step()).toBeLessThan(1_000);
  expect(await gone.step()).toBeGreaterThan(1_000);
  expect(rows()).toEqual({ 1: ROWS, [newer]: ROWS });
});

test("a pass ends although damage hides which namespaces have rows", async () => {
  const { gone, store } = await deletedThree([1], 2 ** 31);
  store.namespaceAfter = () => {
    throw new SqliteError("corrupt", "a broken page");
  };
  expect(await gone.step()).toBeGreaterThan(1_000);
});
