import { beforeEach, describe, expect, test } from "bun:test";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { ShardSet } from "../../../../src/replication/replica/shard-set.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

let c: ReplicationCluster;
let ring: RebalancingRing;

/** Starts moving all shards from nodes 0, 1, 2 to 1, 2, 3. */
beforeEach(() => {
  c = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
  ring.begin([1, 2, 3]);
  ring.adopt();
});

/** The node scans the others in this order. Returns how many it takes to end the rebuild. */
function heardUntilSure(index: number, others: readonly number[]): number {
  const { rebuild } = c.node(index).replication;
  rebuild.begin();
  let heard = 0;
  for (const other of others) {
    rebuild.heard(ring.layout, c.node(other).id, new ShardSet());
    heard++;
    if (!rebuild.any) return heard;
  }
  return Number.POSITIVE_INFINITY;
}

describe("during a rebalance, the current owners end a rebuild", () => {
  for (const phase of ["copying", "switched"]) {
    test(`also while the round is ${phase}`, () => {
      if (phase === "switched") {
        ring.switch();
        ring.adopt();
      }
      // The node that is still to own them cannot vouch for anything.
      expect(heardUntilSure(1, [3, 0, 2])).toBe(3);
      expect(heardUntilSure(3, [1, 0, 2])).toBe(2);
      expect(heardUntilSure(0, [3, 1, 2])).toBe(3);
    });
  }

  test("and of a single row, whose next owner may lack what a majority has acknowledged", async () => {
    const lost = c.key("k").id;
    // Acknowledged by 1 and 2, which are a majority of both sets.
    const missing = [c.node(0).id, c.node(3).id];
    c.drop = (_, to, kind) => (kind === "write" && missing.includes(to) ? "refuse" : "deliver");
    expect(await c.put(2, "k", "v", { sloppy: false })).toMatchObject({ status: "ok" });
    c.drop = (_, to) => (to === c.node(2).id ? "refuse" : "deliver");
    const { replication, store } = c.node(1);
    store.unreadable.add(lost);
    replication.rebuild.noteUnreadable(c.key("k"));
    await c.settle(recoveryWorker(replication).step());
    expect(replication.rebuild.anyRow).toBe(true);
    c.drop = () => "deliver";
    await c.settle(recoveryWorker(replication).step());
    expect(replication.rebuild.anyRow).toBe(false);
    expect(store.read(c.key("k")).state).toBe("record");
  });
});

test("a row that is recovered after its shard has gone is not stored: the node may have said that it holds nothing", async () => {
  await c.put(0, "k", "v");
  const { store, replication } = c.node(0);
  store.discard(c.key("k"));
  replication.rebuild.noteUnreadable(c.key("k"));
  ring.switch();
  ring.adopt();
  ring.end();
  c.drop = (_, __, kind) => {
    if (kind === "read") ring.adopt(c.node(0));
    return "deliver";
  };
  await c.settle(recoveryWorker(replication).step());
  expect(store.rows.size).toBe(0);
});
