/**
 * A busy owner writes a large value slowly, so that small requests go first. A stand-in that counted in its place left the value with
 * one owner, and the next get of a healthy cluster was 404.
 */
import { expect, test } from "bun:test";
import { sleep } from "../../../src/env/worker.ts";
import { done } from "../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../support/large-cluster.ts";
import type { FakeNode } from "../../support/replication-cluster.ts";

const VALUE = largeBytes(1);

/** A put whose other owners fetch all pieces at once, and then take so long until the file is durable. */
async function putWithOwnersTaking(writeMs: number) {
  const world = new LargeCluster();
  const [coordinator, ...others] = world.places("k").owners as [FakeNode, ...FakeNode[]];
  for (const { store } of others) {
    const begin = store.values.begin.bind(store.values);
    const slowly: typeof begin = () => {
      const writer = begin();
      return { ...writer, end: () => sleep(world.clock, writeMs).then(writer.end) };
    };
    Object.assign(store.values, { begin: slowly });
  }
  const put = done(await world.putLarge(coordinator, "k", VALUE, { timeoutMs: 5_000 }));
  return { acks: put.acks, hintsSent: coordinator.replication.counters.hintsSent };
}

test("owners that have fetched a large value get no stand-ins while they write it", async () => {
  const { acks, hintsSent } = await putWithOwnersTaking(2_000);
  expect([acks.fallback, hintsSent]).toEqual([0, 0]);
});

test("owners that never get it written have stand-ins in time for the put to succeed", async () => {
  const { acks } = await putWithOwnersTaking(60_000);
  expect(acks).toEqual({ primary: 1, fallback: 1, of: 3 });
});

test("an owner that fetches nothing has its stand-in as soon as ever", async () => {
  const world = new LargeCluster();
  const [coordinator, ...others] = world.places("k").owners as [FakeNode, ...FakeNode[]];
  // What they have fetched for an earlier put says nothing of this one.
  done(await world.putLarge(coordinator, "k", VALUE, { consistency: { level: "all" } }));
  await world.clock.run(world.clock.monotonicMs() + 1);
  world.also = (_from, to) => (others.some(({ id }) => id === to) ? "silence" : "deliver");
  const beganMs = world.clock.monotonicMs();
  const put = done(await world.putLarge(coordinator, "k", VALUE, { timeoutMs: 5_000 }));
  expect(put.acks.fallback).toBe(1);
  expect(world.clock.monotonicMs() - beganMs).toBeLessThan(1_000);
});
