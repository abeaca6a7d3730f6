/** Large values are slow to send, and an extra copy on the same link delays all of them. */
import { expect, test } from "bun:test";
import { estimateWireBytes } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { sleep } from "../../../src/env/worker.ts";
import { done, HintCluster } from "../../support/hint-cluster.ts";
import type { FakeNode, ReplicationCluster } from "../../support/replication-cluster.ts";
import { recordOf } from "../../support/store-bench.ts";

const LARGE = "v".repeat(5_000_000);

/** Limits the node's requests and responses to 100 Mbit/s. */
function slowDown(world: ReplicationCluster, { replication }: FakeNode): void {
  const { channel } = replication;
  const send = channel.send.bind(channel);
  const slow: typeof send = async (to, kind, fields, options) => {
    await sleep(world.clock, estimateWireBytes(fields) / 12_500);
    const response = await send(to, kind, fields, options);
    await sleep(world.clock, estimateWireBytes(response) / 12_500);
    return response;
  };
  Object.assign(channel, { send: slow });
}

test("owners that are still being sent a large value get no fallbacks", async () => {
  const world = new HintCluster();
  const [owner] = world.positions("k").owners as [FakeNode];
  slowDown(world, owner);
  const put = done(await world.settle(owner.coordinator.put(world.putRequest("k", LARGE))));
  expect(put.acks.fallback).toBe(0);
  await world.clock.run(world.clock.monotonicMs() + 1_000);
  expect(owner.replication.counters.hintsSent).toBe(0);
});

test("a large value that is on its way is not fetched from another owner as well", async () => {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const [reader] = others as [FakeNode];
  // Only a value that its row holds inline is sent in the response. Others are named.
  for (const { replication, store } of owners) {
    replication.replica.merge(world.key("k"), recordOf(replication.env.hasher, 1, LARGE));
    store.commit();
  }
  slowDown(world, reader);
  const found = await world.settle(reader.coordinator.get(world.getRequest("k")));
  expect(found).toMatchObject({ status: "ok", chosen: [{ valueBytes: LARGE.length }] });
  expect(reader.replication.counters.valueFetches).toBe(1);
});
