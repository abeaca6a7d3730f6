import { afterEach, beforeEach, expect, test } from "bun:test";
import { GRACE_MS, QUIET_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

/** Long enough for a delete to become due, for a walk to find it, and for a round. */
const DUE_MS = GRACE_MS + 2 * QUIET_MS;

let c: ReapingCluster;
let ring: RebalancingRing;

beforeEach(() => {
  c = new ReapingCluster(4);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
});
afterEach(() => c.stop());

async function run(node: FakeNode, name: string): Promise<void> {
  while (node.trees.step(1_000));
  for (const worker of node.shardTransfer.workers) {
    if (worker.name === name) await c.settle(worker.step(), 600_000);
  }
}

test("a delete is not forgotten while a new owner copies: it may have the value, and not the delete", async () => {
  const all = { consistency: { level: "all" } } as const;
  await c.put(0, "k", "old", all);
  ring.begin([1, 2, 3]);
  ring.adopt();
  await run(c.node(3), "copier");
  ring.giveUp();
  ring.adopt();
  await c.put(0, "k", "", { ...all, deleted: true, contentType: "" });
  ring.begin([1, 2, 3]);
  ring.adopt();
  await c.pass(2 * DUE_MS);
  expect(c.holders("k").length).toBe(4);
  await run(c.node(3), "copier");
  await c.pass(2 * DUE_MS);
  expect(c.holders("k")).toEqual([]);
});

test("nor while a node that owned the key before keeps the value that it replaced", async () => {
  const all = { consistency: { level: "all" } } as const;
  await c.put(0, "k", "old", all);
  ring.give([1, 2, 3]);
  for (const i of [3]) {
    const old = c.node(0).store.read(c.key("k"));
    if (old.state === "record") c.node(i).replication.replica.merge(c.key("k"), old.record);
  }
  await c.put(1, "k", "", { ...all, deleted: true, contentType: "" });
  await c.pass(2 * DUE_MS);
  expect(c.holders("k").length).toBe(4);
  await run(c.node(0), "left-overs");
  await c.pass(2 * DUE_MS);
  expect(c.holders("k")).toEqual([]);
});

test("nor right after that node was removed: what it has sent may still be on its way", async () => {
  const all = { consistency: { level: "all" } } as const;
  await c.put(0, "k", "old", all);
  ring.give([1, 2, 3]);
  await c.put(1, "k", "", { ...all, deleted: true, contentType: "" });
  await c.pass(2 * DUE_MS);
  await run(c.node(0), "left-overs");
  const { id } = c.node(0);
  const members = ring.document.members.filter((member) => member.id !== id);
  ring.decideOther({ members, voters: [c.node(1).id], removed: [id] });
  ring.adopt();
  await c.pass(0.9 * QUIET_MS);
  expect(c.holders("k").length).toBe(3);
  await c.pass(DUE_MS);
  expect(c.holders("k")).toEqual([]);
});
