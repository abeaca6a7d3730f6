import { expect, test } from "bun:test";
import { LINKS_NAMED_MAX } from "../../../../src/cluster/members/cluster-limits.ts";
import {
  LinkMonitor,
  type LinkMonitorParts,
} from "../../../../src/cluster/members/link-monitor.ts";
import type { Member } from "../../../../src/cluster/members/member-list.ts";
import { type ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { healthyProbeBudget } from "../../../support/probe-budget.ts";

async function steadyWorld(size: number): Promise<ClusterWorld> {
  const world = await formedWorld(size);
  await world.runFor(5_000);
  return world;
}

const nodeAt = (world: ClusterWorld, index: number): TestNode => world.nodes[index] as TestNode;

/** Drops the requests on these links. The responses to requests in the other direction still arrive. */
function cut(world: ClusterWorld, isCut: (from: number, to: number) => boolean): void {
  world.interfere = (from, to, _kind, isResponse) =>
    !isResponse && isCut(from, to) ? null : undefined;
}

/** The cut links that a node knows of, as `from>to`. */
function seenBy(world: ClusterWorld, index: number): string[] {
  const indexOf = (id: string): number => world.nodes.findIndex((node) => node.id === id);
  return nodeAt(world, index)
    .cluster.members()
    .flatMap(({ id, links }) => links?.cut.map((to) => `${indexOf(id)}>${indexOf(to)}`) ?? [])
    .sort();
}

test("every node learns of a cut link, which is logged once until it is restored", async () => {
  const world = await steadyWorld(3);
  cut(world, (from, to) => from + to === 1);
  await world.runFor(20_000);
  for (const index of [0, 1, 2]) expect(seenBy(world, index)).toEqual(["0>1", "1>0"]);
  // One request in six gets through.
  let requests = 0;
  cut(world, (from, to) => from + to === 1 && (from === 1 || requests++ % 6 !== 0));
  await world.runFor(60_000);
  expect([world.logged("link-cut").length, world.logged("link-restored").length]).toEqual([2, 0]);
  cut(world, () => false);
  await world.runFor(10_000);
  expect(seenBy(world, 2)).toEqual([]);
  expect(world.logged("link-restored")).toHaveLength(2);
});

test("a link that carries no gossip is probed, and found to be cut", async () => {
  const world = await steadyWorld(3);
  const clock = world.clock.clockFor();
  const peer = nodeAt(world, 1).id;
  const member = { entry: { id: peer, nonce: 1 }, state: "up", roseMs: 0 } as Member;
  let [probes, isCut] = [0, false];
  const send = (_node: unknown, _kind: unknown, fields: unknown[]): Promise<never[]> => {
    const isLarge = fields.length > 1;
    if (!isLarge) probes++;
    return isCut ? Promise.reject(new Error("No route")) : Promise.resolve([]);
  };
  const logger = { warn: () => undefined };
  const links = new LinkMonitor({
    ...({
      env: { clock, logger },
      channel: { send },
      members: { get: () => member },
    } as unknown as LinkMonitorParts),
    peers: () => [peer],
    stalls: () => 0,
    lostRequests: () => 0,
    budget: healthyProbeBudget(clock),
    largeBudget: healthyProbeBudget(clock),
  });
  const run = async (ms: number): Promise<void> => {
    for (let passedMs = 0; passedMs < ms; passedMs += 500) {
      member.roseMs = clock.monotonicMs();
      links.tick();
      await world.runFor(500);
    }
  };
  await run(33_000);
  expect([probes, links.report()]).toEqual([3, { cut: [], cutCount: 0, unconfirmed: [] }]);
  isCut = true;
  await run(30_000);
  expect(links.report().cut).toEqual([peer]);
});

test("a small healthy cluster sends only a large probe on each link, twice a minute", async () => {
  const world = await steadyWorld(5);
  const probes = { small: 0, large: 0 };
  world.interfere = (_from, _to, kind, isResponse, bytes) => {
    if (kind === "probe" && !isResponse) probes[bytes > 9_000 ? "large" : "small"]++;
    return undefined;
  };
  await world.runFor(60_000);
  expect(probes).toEqual({ small: 0, large: 2 * 5 * 4 });
});

test("a node that reaches nobody names a few members, and counts all", async () => {
  const world = await steadyWorld(11);
  cut(world, (from) => from === 3);
  await world.runFor(35_000);
  const { links } =
    nodeAt(world, 0)
      .cluster.members()
      .find(({ id }) => id === nodeAt(world, 3).id) ?? {};
  expect([links?.cut.length, links?.cutCount]).toEqual([LINKS_NAMED_MAX, 10]);
});

test.each<[string, (world: ClusterWorld, node: TestNode) => Promise<void> | void]>([
  ["dies", (world, node) => world.kill(node)],
  ["is isolated", (world) => cut(world, (from, to) => from === 1 || to === 1)],
  [
    "dies together with another",
    (world, node) => {
      for (const each of [node, nodeAt(world, 2)]) world.kill(each);
    },
  ],
  [
    "restarts again and again",
    async (world, node) => {
      for (let round = 0; round < 8; round++) {
        world.kill(node);
        await world.runFor(4_000);
        world.restart(node);
        await world.runFor(100);
      }
    },
  ],
  [
    "stalls for ever longer",
    async (world, node) => {
      for (let stallMs = 1_000; stallMs < 16_000; stallMs += 1_000) {
        node.clock.stall(stallMs);
        await world.runFor(stallMs + 100);
      }
    },
  ],
])("no link is cut if a member %s", async (_, act) => {
  const world = await steadyWorld(3);
  await act(world, nodeAt(world, 1));
  await world.runFor(40_000);
  expect(world.logged("link-cut")).toEqual([]);
});

test("a node that stalls whenever it has sent a probe blames no peer", async () => {
  const world = await steadyWorld(3);
  world.interfere = (from, to, kind, isResponse) => {
    if (from !== 0 || to !== 1 || isResponse) return undefined;
    if (kind === "probe") nodeAt(world, 0).clock.stall(2_500);
    return null;
  };
  await world.runFor(90_000);
  expect(world.logged("link-cut")).toEqual([]);
});

test("after a restart, a cut link is unconfirmed until it is found again", async () => {
  const world = await steadyWorld(3);
  const [first, second] = [nodeAt(world, 0), nodeAt(world, 1)];
  cut(world, (from, to) => from === 0 && to === 1);
  await world.runFor(20_000);
  world.restart(first);
  await world.runFor(3_000);
  const { links } =
    nodeAt(world, 2)
      .cluster.members()
      .find(({ id }) => id === first.id) ?? {};
  expect(links).toEqual({ cut: [], cutCount: 0, unconfirmed: [second.id] });
  await world.runFor(20_000);
  expect(seenBy(world, 2)).toEqual(["0>1"]);
});
