import { expect, test } from "bun:test";
import type { LinksReport } from "../../../src/cluster/members/member-report.ts";
import { type ClusterWorld, formedWorld, type TestNode } from "../../support/cluster-world.ts";

/** Gossip among three nodes fits, and so does a jumbo frame's worth of anything else. */
const JUMBO_BYTES = 9_000;

const nodeAt = (world: ClusterWorld, index: number): TestNode => world.nodes[index] as TestNode;

async function steadyWorld(size = 3): Promise<ClusterWorld> {
  const world = await formedWorld(size);
  await world.runFor(5_000);
  return world;
}

/** Limits the messages from node 0 to node 1. */
function limit(world: ClusterWorld, bytesMax: number): void {
  world.interfere = (from, to, _kind, _isResponse, bytes) =>
    from === 0 && to === 1 && bytes > bytesMax ? null : undefined;
}

/** The links of node 0, as node 2 has heard of them. */
function links(world: ClusterWorld): LinksReport | undefined {
  const members = nodeAt(world, 2).cluster.members();
  return members.find(({ id }) => id === nodeAt(world, 0).id)?.links;
}

test("a link that drops only large messages is cut in that direction, until they arrive again", async () => {
  const world = await steadyWorld();
  const cut = [nodeAt(world, 1).id];
  limit(world, JUMBO_BYTES);
  await world.runFor(55_000);
  expect(links(world)).toEqual({ cut, cutCount: 1, unconfirmed: [], dropsLarge: cut });
  await world.runFor(60_000);
  expect([world.logged("link-cut").length, world.logged("link-restored").length]).toEqual([1, 0]);
  expect(JSON.stringify(world.logged("link-cut"))).toContain("drops large packets");
  limit(world, Number.POSITIVE_INFINITY);
  await world.runFor(20_000);
  expect(links(world)).toEqual({ cut: [], cutCount: 0, unconfirmed: [] });
  expect(world.logged("link-restored")).toHaveLength(1);
});

test("lost gossip does not wait for the next routine probe", async () => {
  const world = await steadyWorld();
  limit(world, 100);
  await world.runFor(24_000);
  expect(links(world)?.dropsLarge).toEqual([nodeAt(world, 1).id]);
});

test("after a restart, such a link is unconfirmed until it is found again", async () => {
  const world = await steadyWorld();
  limit(world, JUMBO_BYTES);
  world.restart(nodeAt(world, 0));
  await world.runFor(3_000);
  expect(links(world)).toEqual({ cut: [], cutCount: 0, unconfirmed: [nodeAt(world, 1).id] });
  await world.runFor(20_000);
  expect(links(world)?.cutCount).toBe(1);
});

test("a link that loses probes of any size is not blamed on the size", async () => {
  const world = await steadyWorld();
  world.interfere = (from, _to, kind) => (from === 0 && kind === "probe" ? null : undefined);
  await world.runFor(90_000);
  expect(world.logged("link-cut")).toEqual([]);
});

test("a link that is slow, or loses two large messages in three, is not cut", async () => {
  const world = await steadyWorld();
  let sent = 0;
  world.interfere = (from, to, _kind, _isResponse, bytes) => {
    if (from !== 0 || to !== 1 || bytes <= JUMBO_BYTES) return undefined;
    return ++sent % 3 === 0 ? 3_000 : null;
  };
  await world.runFor(150_000);
  expect([sent > 6, world.logged("link-cut")]).toEqual([true, []]);
});
