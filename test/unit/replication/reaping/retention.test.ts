import { describe, expect, test } from "bun:test";
import { HybridClock } from "../../../../src/core/records/clock.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { Retention } from "../../../../src/replication/reaping/retention.ts";
import { type Route, routeOf } from "../../../../src/replication/routing/route.ts";
import { dotOf, tombstoneOf } from "../../../support/arbitraries.ts";
import { GRACE_MS, QUIET_MS, ReapingCluster } from "../../../support/reaping-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const HOUR_MS = 3_600_000;
const DOT = dotOf(1, 1, 1);
/** Its grace period has long ended. */
const OLD_DELETE = { context: [DOT], siblings: [{ ...tombstoneOf(DOT), stamp: 1 }] };

/** Node 0 with a grace period of a day. */
function start() {
  const c = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  const ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
  const { replication, store } = c.node(0);
  const wall = { aheadMs: 0 };
  const r = { ...replication, clock: new HybridClock(() => c.clock.wallMs() + wall.aheadMs) };
  let retention = new Retention(r, 24 * HOUR_MS);
  const restart = (): void => {
    retention = new Retention(r, 24 * HOUR_MS);
  };
  const pass = async (hours: number): Promise<void> => {
    for (let half = 0; half < 2 * hours; half++) {
      retention.sample();
      await c.clock.run(c.clock.monotonicMs() + HOUR_MS / 2);
    }
    retention.sample();
  };
  const arrive = (): (() => boolean) => {
    const sequence = store.write(c.key("k"), OLD_DELETE, null);
    store.commit();
    return () => retention.hasHeld(routeOf(ring.layout, c.key("k")) as Route, sequence);
  };
  return { ring, store, wall, restart, pass, arrive };
}

describe("an owner holds a dead row for half of the grace period", () => {
  test("from its arrival, also across restarts", async () => {
    const { restart, pass, arrive } = start();
    await pass(20);
    const hasHeld = arrive();
    for (let hours = 0; hours < 11; hours++) {
      restart();
      await pass(1);
    }
    expect(hasHeld()).toBe(false);
    await pass(3);
    restart();
    expect(hasHeld()).toBe(true);
  });

  test.each(["running", "restarted", "down"])("from a move of its shard, when %s", async (how) => {
    const { ring, restart, pass, arrive } = start();
    ring.begin([0, 2, 3]);
    ring.adopt();
    const hasHeld = arrive();
    await pass(14);
    expect(hasHeld()).toBe(true);
    ring.switch();
    ring.end();
    ring.adopt();
    if (how === "restarted") await pass(1);
    if (how !== "running") restart();
    await pass(10);
    expect(hasHeld()).toBe(false);
    await pass(2.5);
    expect(hasHeld()).toBe(true);
  });

  test("whatever rounds leave its shard in place", async () => {
    const { ring, pass, arrive } = start();
    const hasHeld = arrive();
    await pass(14);
    ring.begin([0, 2, 3]);
    ring.adopt();
    await pass(1);
    ring.giveUp();
    ring.adopt();
    expect(hasHeld()).toBe(true);
  });

  test("and no longer, although its clock was a year ahead and its disk is full", async () => {
    const { store, wall, pass, arrive } = start();
    store.meta.set = () => {
      throw new DiskFullError("full");
    };
    wall.aheadMs = 365 * 24 * HOUR_MS;
    await pass(1);
    wall.aheadMs = 0;
    const hasHeld = arrive();
    await pass(14);
    expect(hasHeld()).toBe(true);
  });
});

test("a delete that reaches one owner late is not reaped after the quiet period alone", async () => {
  const c = new ReapingCluster(3);
  const [first, second, last] = c.positions("k").owners.map(({ node }) => node.store);
  for (const store of [first, second]) store?.write(c.key("k"), OLD_DELETE, null);
  await c.pass(GRACE_MS);
  last?.write(c.key("k"), OLD_DELETE, null);
  const { reaping } = c.positions("k").owners[2] ?? {};
  // Only the rule under test may object.
  Object.assign(reaping?.quiet ?? {}, { isQuietRow: () => true });
  await c.pass(GRACE_MS / 2 - 100);
  expect(c.holders("k").length).toBe(3);
  await c.pass(QUIET_MS);
  expect(c.holders("k")).toEqual([]);
  await c.stop();
});
