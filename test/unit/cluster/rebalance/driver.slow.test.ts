import { describe, expect, test } from "bun:test";
import type { TestNode } from "../../../support/cluster-world.ts";
import { isSettled, layoutOf, shardsOf, withData } from "../../../support/ring-world.ts";

describe("rebalancing", () => {
  test("a newcomer gets its share, and puts are accepted throughout", async () => {
    const { world, first } = await withData(3);
    const late = world.add();
    await world.until(() => layoutOf(first).members.length === 4, 60_000, "it is wished for");
    expect(shardsOf(first)).toBe(16);
    await world.until(() => isSettled(late) && shardsOf(late) > 0, 60_000, "it has its share");
    // It shares its region with the first one.
    expect(world.nodes.map(shardsOf)).toEqual([8, 16, 16, 8]);
    expect(world.logged("freeze-refused")).toEqual([]);
    expect(world.nodes.some((node) => node.cluster.refusesWrites())).toBe(false);
  });

  test("a newcomer beside a single node does not vouch for its own clock", async () => {
    const { world } = await withData(1);
    const late = world.add();
    await world.runFor(3_000);
    expect(layoutOf(late).members).toHaveLength(1);
    late.clock.jump(-86_400_000);
    expect(late.cluster.clocks.confirmedWallMs()).toBeNull();
  });

  test("newcomers that arrive in sequence join together, the first after at most four pauses", async () => {
    const { world, first } = await withData(1, { joinPauseMs: 3_000 });
    const before = layoutOf(first).version;
    for (let i = 0; i < 2; i++) {
      world.add();
      await world.runFor(2_000);
    }
    expect(layoutOf(first).version).toBe(before);
    await world.until(() => layoutOf(first).members.length === 3, 3_000, "both");
    for (let i = 0; i < 6; i++) {
      world.add();
      await world.runFor(2_500);
    }
    expect(layoutOf(first).members.length).toBeGreaterThan(5);
  });

  test("a rebalance round lasts until the newcomer has its shards", async () => {
    const { world, first } = await withData(3);
    const late = world.add();
    late.work = { copied: 0 };
    const phase = () => layoutOf(first).change?.round?.phase;
    await world.until(() => phase() === "copying", 60_000, "copying");
    await world.runFor(20_000);
    expect(phase()).toBe("copying");
    late.work = {};
    await world.until(() => isSettled(late), 10_000, "it has them");
  });

  test("a round whose newcomer has died is aborted, and repeated when it returns", async () => {
    const { world, first } = await withData(3);
    const late = world.add();
    late.work = { copied: 0 };
    await world.until(() => layoutOf(first).change?.round?.phase === "copying", 60_000, "copying");
    world.kill(late);
    await world.until(() => isSettled(first), 100_000, "given up");
    expect(shardsOf(first)).toBe(16);
    late.work = {};
    world.restart(late);
    await world.until(() => shardsOf(first) === 8, 60_000, "its share after all");
  });

  test("another voter takes over when the first one has died", async () => {
    const { world, first } = await withData(4);
    const late = world.add();
    late.work = { copied: 0 };
    await world.until(() => layoutOf(first).change?.round?.phase === "copying", 60_000, "copying");
    const [voter] = layoutOf(late).voters;
    world.kill(world.nodes.find(({ id }) => id === voter) as TestNode);
    late.work = {};
    await world.until(() => isSettled(late) && shardsOf(late) > 0, 120_000, "its share");
  });
});
