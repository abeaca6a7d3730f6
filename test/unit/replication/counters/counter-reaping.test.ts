import { afterEach, expect, test } from "bun:test";
import { RESTORED_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { COUNTERS, Counter, ONE } from "../../../support/counter-requests.ts";
import { GRACE_MS, QUIET_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const DUE_MS = GRACE_MS + QUIET_MS + 2_000;
let cluster: ReapingCluster;
afterEach(() => cluster.stop());

async function start() {
  cluster = new ReapingCluster(3, 3, COUNTERS);
  const k = new Counter(cluster);
  await k.nextWindow();
  const [a, b, c] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
  return { k, a, b, c };
}

test("a deleted counter keeps its reversals until its window has ended, and is then reaped", async () => {
  const { k, a, b } = await start();
  await k.add(a, 5);
  await k.delete(b);
  await k.pass(DUE_MS);
  expect(k.held(b)).toEqual([-5, 5]);
  await k.nextWindow();
  await k.pass(DUE_MS);
  expect(cluster.holders("k")).toEqual([]);
  expect(await k.add(a, 1)).toBe(1);
});

test("a restored row is merged whole, even if one owner has a later total of a share", async () => {
  const { k, a, b, c } = await start();
  await k.add(a, 5);
  cluster.drop = (_from, _to, kind) => (kind === "write" ? "refuse" : "deliver");
  await k.add(a, 10, ONE);
  await k.add(c, 100, ONE);
  const key = cluster.key("k");
  const row = c.store.rows.get(key.id)?.record;
  c.store.rows.delete(key.id);
  if (row !== undefined) c.store.setSideRow(RESTORED_SIDE_TABLE, key, row, null, new Uint8Array(0));
  await k.pass(3_000);
  expect(k.held(c)).toEqual([5, 100]);
  cluster.drop = (_from, to) => (to === a.id ? "refuse" : "deliver");
  expect(await k.get(b)).toBe("105");
});
