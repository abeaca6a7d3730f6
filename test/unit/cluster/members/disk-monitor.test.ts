import { describe, expect, test } from "bun:test";
import { judgeDisk } from "../../../../src/cluster/members/disk-monitor.ts";
import { formedWorld, type TestNode } from "../../../support/cluster-world.ts";

describe("judgeDisk", () => {
  test.each([
    { peers: "fast peers", peersMs: [0.3, 0.4], fromMs: 50 },
    { peers: "peers on network disks", peersMs: [20, 20], fromMs: 100 },
    { peers: "one fast and one slow peer", peersMs: [300, 1], fromMs: 50 },
    { peers: "one unusually fast peer", peersMs: [30, 0.1, 30], fromMs: 150 },
    { peers: "peers that are all slow", peersMs: [300, 300], fromMs: 250 },
    { peers: "no peer", peersMs: [], fromMs: 250 },
  ])("beside $peers, a disk is slow from $fromMs ms until it is below half of that", (one) => {
    const { peersMs, fromMs } = one;
    const isSlow = (ms: number, wasSlow: boolean) => judgeDisk(ms, peersMs, wasSlow).isSlow;
    expect([isSlow(fromMs - 1, false), isSlow(fromMs, false)]).toEqual([false, true]);
    expect([isSlow(fromMs / 2 - 1, true), isSlow(fromMs / 2, true)]).toEqual([false, true]);
  });

  test("a warning ends when the node goes idle", () => {
    expect(judgeDisk(null, [1], true)).toEqual({ fsyncMs: null, peersFsyncMs: 1, isSlow: false });
  });
});

describe("in a cluster whose third node has a slow disk", () => {
  async function setUp() {
    const world = await formedWorld(3);
    const [first, second, slow] = world.nodes as [TestNode, TestNode, TestNode];
    [first.fsyncMs, second.fsyncMs, slow.fsyncMs] = [1, 2, 100];
    await world.runFor(10_000);
    const shown = (node: TestNode) =>
      first.cluster.members().find(({ id }) => id === node.id)?.report?.disk;
    return { world, first, second, slow, shown };
  }

  test("that node logs the beginning and the end once, and its peers show both", async () => {
    const { world, slow, shown } = await setUp();
    expect(world.logged("disk-slow")).toMatchObject([
      { node: 2, level: "warn", fields: { fsyncMs: 100 } },
    ]);
    expect(shown(slow)).toEqual({ fsyncMs: 100, peersFsyncMs: 1, isSlow: true });
    expect(slow.cluster.disk.isSlow).toBe(true);
    slow.fsyncMs = 3;
    await world.runFor(10_000);
    expect(world.logged("disk-slow-over")).toMatchObject([{ node: 2, fields: { fsyncMs: 3 } }]);
    expect(shown(slow)).toEqual({ fsyncMs: 3, peersFsyncMs: 1, isSlow: false });
  });

  test("the figure of a member that is down is neither shown nor compared", async () => {
    const { world, first, second, slow, shown } = await setUp();
    world.kill(second);
    await world.runFor(60_000);
    expect(shown(second)).toBeUndefined();
    world.kill(first);
    await world.runFor(60_000);
    expect(slow.cluster.disk).toEqual({ fsyncMs: 100, peersFsyncMs: null, isSlow: false });
  });

  test("a restarted peer does not show the reports from before its restart", async () => {
    const { world, first, slow, shown } = await setUp();
    await world.settle(first.cluster.stop());
    world.restart(first);
    expect(first.cluster.addressOf(slow.id)).toBe(slow.config.peerUrl);
    expect(shown(slow)).toBeUndefined();
  });
});
