import { expect, test } from "bun:test";
import type { LinksReport } from "../../../../src/cluster/members/member-report.ts";
import { type ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";

/** Gossip among three nodes fits, and so does a jumbo frame's worth of anything else. */
const JUMBO_BYTES = 9_000;

/** The heartbeats of twelve nodes fit, but not their whole entries. */
const TUNNEL_BYTES = 1_400;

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

test.each([
  ["request", 0, 1],
  ["response", 1, 0],
])("nor does a lost %s, although idle gossip passes", async (_what, sender, receiver) => {
  const world = await steadyWorld(12);
  // The message `read` stands for one with a large value.
  world.interfere = (from, to, kind, _isResponse, bytes) =>
    from === 0 && to === 1 && (bytes > TUNNEL_BYTES || kind === "read") ? null : undefined;
  const options = { timeoutMs: 1_000, queue: "batch" } as const;
  const { channel } = nodeAt(world, sender);
  await world.runFor(3_000);
  expect(world.logged("gossip-failed")).toEqual([]);
  const sent = channel.send(nodeAt(world, receiver).id, MESSAGES.read, [], options);
  await expect(world.settle(sent)).rejects.toThrow("No answer");
  // The routine probe would find it after 37 s.
  await world.runFor(sender === 0 ? 17_000 : 22_000);
  expect(world.logged("link-cut")).toMatchObject([{ node: 0 }]);
  // Whole entries go on failing, and so count against the peer in the choice of replicas.
  const failed = world.logged("gossip-failed").filter(({ node }) => node === 0);
  expect(failed.length).toBeGreaterThan(1);

  world.interfere = () => undefined;
  await world.runFor(15_000);
  let largest = 0;
  world.interfere = (from, to, kind, _isResponse, bytes) => {
    if (from + to === 1 && kind === "gossip") largest = Math.max(largest, bytes);
    return undefined;
  };
  await world.runFor(5_000);
  expect([largest > 0, largest < TUNNEL_BYTES]).toEqual([true, true]);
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
