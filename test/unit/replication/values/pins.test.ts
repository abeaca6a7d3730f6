/** A replaced value stays on disk only while a put, a peer or a reader needs it. */
import { expect, test } from "bun:test";
import { largeValueOf } from "../../../../src/core/records/large-value.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { askPiece } from "../../../../src/replication/values/piece-messages.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);

async function afterPut(world: LargeCluster) {
  const [node, peer] = world.positions("k").owners as [FakeNode, FakeNode];
  done(await world.putLarge(node, "k", VALUE, { timeoutMs: 30_000 }));
  const record = node.store.rows.get(world.key("k").id)?.record as CausalRecord;
  const [value] = record.siblings.map(largeValueOf);
  if (!value) throw new Error("Want a large value");
  const isHeldAfter = async (ms: number): Promise<boolean> => {
    await world.clock.run(world.clock.monotonicMs() + ms);
    return node.store.values.held.get(value.name) !== 0;
  };
  return { node, peer, record, value, isHeldAfter };
}

test.each([1, 3])("a put unpins its value once all %i owners have it", async (owners) => {
  const { isHeldAfter } = await afterPut(new LargeCluster(["eu", "us", "ap"].slice(0, owners)));
  expect(await isHeldAfter(500)).toBe(false);
});

test("a put keeps its value for an owner that has not responded, until its deadline", async () => {
  const world = new LargeCluster(["eu", "us", "ap"]);
  const silent = world.positions("k").owners[2]?.id;
  world.also = (_from, to) => (to === silent ? "silence" : "deliver");
  const { isHeldAfter } = await afterPut(world);
  expect([await isHeldAfter(20_000), await isHeldAfter(20_000)]).toEqual([true, false]);
});

test("two puts of one record, and a reader at an owner, each have their own pin", async () => {
  const world = new LargeCluster();
  const { node, peer, record, value, isHeldAfter } = await afterPut(world);
  const { underWay } = node.replication;
  const [first, second] = [{}, {}];
  const endMs = world.clock.monotonicMs() + 60_000;
  for (const put of [first, second]) underWay.keep(record, endMs, put);
  underWay.unpin(record, first);
  expect(await isHeldAfter(500)).toBe(true);
  const piece = { node: node.id, value, at: 0, length: 1, keepMs: 5_000 };
  await world.settle(askPiece(peer.replication, piece, endMs));
  for (const holder of [second, peer.id]) underWay.unpin(record, holder);
  expect([await isHeldAfter(500), await isHeldAfter(5_000)]).toEqual([true, false]);
});
