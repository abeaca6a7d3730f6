import { describe, expect, test } from "bun:test";
import { NO_ORDER } from "../../../../src/cluster/rebalance/control.ts";
import { decodeReport, encodeReport } from "../../../../src/cluster/rebalance/report.ts";
import { findStalls } from "../../../../src/cluster/rebalance/stalls.ts";
import { IDLE_WORK, obstacle } from "../../../../src/cluster/rebalance/work.ts";
import type { ClusterWorld, TestNode } from "../../../support/cluster-world.ts";
import { isSettled, layoutOf, withData } from "../../../support/ring-world.ts";

const viewAt = (world: ClusterWorld, node: TestNode) =>
  world.settle(node.cluster.rebalancer.view());

async function causesAt(world: ClusterWorld, node: TestNode): Promise<unknown> {
  return (await viewAt(world, node)).stalls.map((stall) => [stall.cause, stall.node]);
}

/** A fifth node, `late`, has begun to copy. `last` is no voter, so it polls nothing by itself. */
async function joining(roundShardsMax?: number) {
  const { world, first, last } = await withData(
    4,
    roundShardsMax === undefined ? {} : { roundShardsMax },
  );
  const late = world.add();
  late.work = { copied: 0 };
  await world.until(
    () => late.cluster.layout()?.document.change?.round?.phase === "copying",
    60_000,
    "copying",
  );
  return { world, first, last, late };
}

async function leaving(work: TestNode["work"]) {
  const { world, first, last } = await withData(4);
  last.work = { holdsNothing: false, ...work };
  await world.settle(first.cluster.rebalancer.order({ ...NO_ORDER, leave: [last.id] }, null));
  return { world, first, last };
}

describe("a stalled rebalance", () => {
  test("names its cause at any node and in the log, until it continues", async () => {
    const { world, first, last, late } = await joining();
    late.work = { copied: 0, obstacles: [obstacle("disk-full")] };
    await world.runFor(5_000);
    expect(await causesAt(world, first)).toEqual([]);
    await world.runFor(25_000);
    const { stalls, stalledMs } = await viewAt(world, last);
    expect(stalls).toMatchObject([{ cause: "disk-full", node: late.id }]);
    expect(stalledMs).toBeGreaterThan(25_000);
    const lines = world.logged("rebalance-stalled");
    expect(lines[0]?.fields).toMatchObject({ ...stalls[0] });
    // One line from each voter, and one from the node that was asked.
    expect(lines).toHaveLength(4);
    late.work = { ...late.work, shareCopied: 0.1 };
    expect(await viewAt(world, last)).toMatchObject({ stalls: [], stalledMs: 0 });
    expect(world.logged("rebalance-stall-ended")).toHaveLength(1);
  });

  test("blames the source, and prefers its state to the error that it caused", async () => {
    const { world, first, last, late } = await joining();
    late.work = { copied: 0, obstacles: [obstacle("no-response", last.id, "timeout")] };
    await world.runFor(15_000);
    expect(await causesAt(world, first)).toEqual([["no-response", last.id]]);
    world.kill(last);
    await world.runFor(30_000);
    expect(await causesAt(world, first)).toEqual([["unreachable", last.id]]);
  });

  test.each([
    ["unknown", []],
    ["rate-limit", [obstacle("rate-limit")]],
  ])("is %s only after a minute", async (cause, obstacles) => {
    const { world, first, late } = await joining();
    late.work = { copied: 0, obstacles };
    await world.runFor(50_000);
    expect(await causesAt(world, first)).toEqual([]);
    await world.runFor(15_000);
    expect(await causesAt(world, first)).toEqual([[cause, late.id]]);
  });

  test("names the voters that a majority lacks", async () => {
    const { world, late } = await joining();
    const dead = layoutOf(late).voters.slice(1);
    for (const node of world.nodes) if (dead.includes(node.id)) world.kill(node);
    late.work = {};
    await world.runFor(45_000);
    const { stalls } = await viewAt(world, late);
    expect(stalls.filter(({ cause }) => cause === "no-majority").map(({ node }) => node)).toEqual(
      dead,
    );
  });

  test("names a leaving node whose tokens cannot be passed on", async () => {
    const { world, first, last } = await withData(2);
    world.interfere = (_, __, kind) => (kind === "tokens" ? null : undefined);
    const order = { ...NO_ORDER, leave: [last.id], acceptsFewerCopies: true };
    await world.settle(first.cluster.rebalancer.order(order, null));
    await world.runFor(45_000);
    expect(await causesAt(world, last)).toEqual([["settings", last.id]]);
  });

  test.each([
    ["old-layout", 1],
    ["last-voter", 0],
  ])("names %s for an empty voter that cannot leave", async (cause, behind) => {
    const { first } = await withData(1);
    const document = layoutOf(first);
    const report = {
      generation: document.generation,
      version: document.version - behind,
      mayVote: true,
      work: { ...IDLE_WORK, holdsNothing: true },
      freeBytes: 0,
      observation: null,
    };
    const step = { status: "waits", why: "handing-over", for: [first.id] } as const;
    const poll = {
      document,
      reports: new Map([[first.id, report]]),
      step,
      entryOf: () => undefined,
    };
    expect(findStalls(poll, 10_000)).toMatchObject([{ cause, node: first.id }]);
  });

  test("is not one that an operator has stopped, or a slow handoff", async () => {
    const slow = await leaving({ rowsHeld: 100 });
    for (let rowsHeld = 99; rowsHeld > 90; rowsHeld--) {
      await slow.world.runFor(8_000);
      slow.last.work = { holdsNothing: false, rowsHeld, obstacles: [obstacle("hints")] };
    }
    expect(slow.world.logged("rebalance-stalled")).toEqual([]);
    const { world, first } = await joining();
    await world.settle(first.cluster.rebalancer.abort());
    await world.runFor(70_000);
    expect(await viewAt(world, first)).toMatchObject({ state: "paused", stalls: [] });
  });
});

describe("progress", () => {
  test("follows the shards, however many bytes were transferred", async () => {
    const { world, first, late } = await joining();
    for (const node of world.nodes) node.bytes = 16_000;
    await world.runFor(3_000);
    late.work = { copied: 0, shareCopied: 0.25, bytesCopied: 1e9 };
    const { progress, bytesLeft } = await viewAt(world, first);
    expect(progress).toBe(0.25);
    expect(bytesLeft).toBeGreaterThan(0);
  });

  test("includes the earlier rounds at a node that is asked for the first time", async () => {
    const { world, first, last, late } = await joining(1);
    const { unitsAtFirst } = await viewAt(world, first);
    late.work = {};
    await world.until(() => isSettled(late), 10_000, "the first round has ended");
    late.work = { copied: 0 };
    await world.runFor(5_000);
    const view = await viewAt(world, last);
    expect(view.unitsAtFirst).toBe(unitsAtFirst);
    expect(view.progress).toBeCloseTo(1 / unitsAtFirst);
  });

  test("includes the handoff of a leaving node", async () => {
    const { world, first, last } = await leaving({ rowsHeld: 100 });
    await world.runFor(8_000);
    const before = await viewAt(world, first);
    expect(before).toMatchObject({ unitsLeft: 0, rowsToHandOff: 100 });
    expect(before.progress).toBeLessThan(0.7);
    last.work = { holdsNothing: false, rowsHeld: 50 };
    expect((await viewAt(world, first)).progress).toBeCloseTo((1 + before.progress) / 2);
  });
});

describe("a report", () => {
  const work = {
    ...IDLE_WORK,
    shardsToCopy: 4,
    shardsCopied: 1,
    shareCopied: 0.3,
    obstacles: [obstacle("error", null, "EIO")],
  };
  const baseline = { shards: 4, rows: 7, handoffShare: 0.5 };
  const observation = { mark: "ab", idleMs: 9, baseline, obstacles: [obstacle("no-majority")] };
  const report = { generation: 1, version: 2, mayVote: true, work, freeBytes: 3, observation };

  test("arrives unchanged", () => {
    expect(decodeReport(encodeReport(report))).toEqual(report);
  });

  test("of a later version may have an unknown cause", () => {
    const fields = [...encodeReport(report).slice(0, 15), [["flood", null, "wet"]]];
    expect(decodeReport(fields).work.obstacles).toEqual([obstacle("error", null, "flood wet")]);
  });
});
