/**
 * A busy owner writes a large value slowly, so that small requests go first. Regression: a fallback counted in its
 * place, only one owner had the value, and the next get in a healthy cluster was 404.
 */
import { expect, test } from "bun:test";
import { sleep } from "../../../../src/env/worker.ts";
import { askPiece } from "../../../../src/replication/values/piece-messages.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);

/** The key's other owners fetch all pieces at once, and then take this long to make the file durable. */
function withOwnersTaking(writeMs: number) {
  const world = new LargeCluster();
  const [coordinator, ...others] = world.positions("k").owners as [FakeNode, ...FakeNode[]];
  for (const { store } of others) {
    const begin = store.values.begin.bind(store.values);
    const slowly: typeof begin = () => {
      const writer = begin();
      return { ...writer, end: () => sleep(world.clock, writeMs).then(writer.end) };
    };
    Object.assign(store.values, { begin: slowly });
  }
  return { world, coordinator, others };
}

test("owners that have fetched a large value get no fallbacks while they write it", async () => {
  const { world, coordinator } = withOwnersTaking(1_500);
  const { acks } = done(await world.putLarge(coordinator, "k", VALUE, { timeoutMs: 5_000 }));
  expect([acks.fallback, coordinator.replication.counters.hintsSent]).toEqual([0, 0]);
});

test.each([
  [1_000, 700],
  [30_000, 2_500],
])("owners that never get it written have fallbacks: of %i ms within %i", async (timeoutMs, ms) => {
  const { world, coordinator } = withOwnersTaking(60_000);
  const beganMs = world.clock.monotonicMs();
  const { acks } = done(await world.putLarge(coordinator, "k", VALUE, { timeoutMs }));
  expect(acks).toEqual({ primary: 1, fallback: 1, of: 3 });
  expect(world.clock.monotonicMs() - beganMs).toBeLessThan(ms);
});

test("owners that keep fetching other values get fallbacks after half of the timeout", async () => {
  const { world, coordinator, others } = withOwnersTaking(60_000);
  const { value } = coordinator.store.values.put(largeBytes(2));
  const beganMs = world.clock.monotonicMs();
  for (let atMs = 0; atMs < 10_000; atMs += 100) {
    world.clock.after(atMs, () => {
      const piece = { node: coordinator.id, value, at: 0, length: 1, keepMs: 0 };
      for (const { replication } of others) void askPiece(replication, piece, beganMs + 60_000);
    });
  }
  const { acks } = done(await world.putLarge(coordinator, "k", VALUE, { timeoutMs: 10_000 }));
  expect(acks).toEqual({ primary: 1, fallback: 1, of: 3 });
  expect(world.clock.monotonicMs() - beganMs).toBeGreaterThanOrEqual(5_000);
});

test("an owner that fetches nothing gets its fallback after the usual delay", async () => {
  const world = new LargeCluster();
  const [coordinator, ...others] = world.positions("k").owners as [FakeNode, ...FakeNode[]];
  // What they have fetched for an earlier put says nothing of this one.
  done(await world.putLarge(coordinator, "k", VALUE, { consistency: { level: "all" } }));
  world.also = (_from, to) => (others.some(({ id }) => id === to) ? "silence" : "deliver");
  const beganMs = world.clock.monotonicMs();
  const put = done(await world.putLarge(coordinator, "k", VALUE, { timeoutMs: 5_000 }));
  expect(put.acks.fallback).toBe(1);
  expect(world.clock.monotonicMs() - beganMs).toBeLessThan(1_000);
});

test("owners that fetch the value itself get no fallbacks, also in the second half of the time", async () => {
  const world = new LargeCluster();
  const [coordinator] = world.positions("k").owners as [FakeNode];
  const { values } = coordinator.store;
  const read = values.read.bind(values);
  // Six pieces, two at a time: 600 ms.
  const slowly: typeof read = (...piece) => sleep(world.clock, 200).then(() => read(...piece));
  Object.assign(values, { read: slowly });
  const { acks } = done(await world.putLarge(coordinator, "k", VALUE, { timeoutMs: 800 }));
  expect([acks.fallback, coordinator.replication.counters.hintsSent]).toEqual([0, 0]);
});
