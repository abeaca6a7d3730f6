import { describe, expect, test } from "bun:test";
import { encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import { NO_ORDER } from "../../../../src/cluster/rebalance/control.ts";
import { ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";

/** From now on the node receives only freeze messages. */
function cutOff(world: ClusterWorld, { index }: TestNode): void {
  world.interfere = (from, to, kind) =>
    kind !== "freeze" && [from, to].includes(index) ? null : undefined;
}

// Two nodes have one voter. The other node may not know the newest document when that voter loses its disk.
describe("a sole voter that has lost its database and reaches only a node that was cut off", () => {
  /** `third` is in the newest document, `witness` does not know that, and `lost` has decided it. */
  const comesBack = async (
    world: ClusterWorld,
    { lost, witness, third }: Record<"lost" | "witness" | "third", TestNode>,
  ) => {
    const { version } = third.cluster.layout() ?? { version: 0 };
    expect(witness.cluster.layout()?.version).toBeLessThan(version);
    const newest = third.cluster.layout()?.document;
    world.kill(third);
    world.restart(lost, true);
    world.interfere = () => undefined;
    await world.runFor(60_000);
    expect(lost.cluster.layout()).toBeUndefined();
    expect(world.logged("recovering-layout").at(-1)?.fields["advice"]).toContain("only voter");
    // A node that knows the newest document ends the wait.
    world.restart(third);
    await world.until(() => !lost.cluster.refusesWrites(), 60_000, "recovered");
    expect(lost.cluster.layout()?.document.members).toEqual(newest?.members as never);
  };

  test("waits: a third node had joined the empty cluster", async () => {
    const world = await formedWorld(2);
    const [lost, witness] = world.nodes as [TestNode, TestNode];
    expect(lost.cluster.layout()?.document.voters).toEqual([lost.id]);
    cutOff(world, witness);
    const third = world.add();
    await world.until(() => !third.cluster.refusesWrites(), 60_000, "the third is in");
    await comesBack(world, { lost, witness, third });
  });

  test("waits: the cluster had formed", async () => {
    const world = new ClusterWorld();
    const lost = world.add({ bootstrapExpect: 3 });
    const witness = world.add({ bootstrapExpect: 3 });
    await world.until(() => witness.cluster.layout()?.version === 2, 60_000, "two are there");
    cutOff(world, witness);
    const third = world.add({ bootstrapExpect: 3 });
    await world.until(() => !third.cluster.refusesWrites(), 60_000, "formed");
    await comesBack(world, { lost, witness, third });
  });

  test("goes on when a member that was not asked to freeze confirms its document", async () => {
    const world = await formedWorld(2);
    const [lost, witness] = world.nodes as [TestNode, TestNode];
    const document = witness.cluster.layout()?.document;
    world.restart(lost, true);
    await world.until(() => !lost.cluster.refusesWrites(), 30_000, "recovered");
    expect(encodeLayout(lost.cluster.layout()?.document as never)).toEqual(
      encodeLayout(document as never),
    );
  });

  test("waits: a third node had joined a cluster with data, and the witness was notified", async () => {
    const world = await formedWorld(2);
    const [lost, witness] = world.nodes as [TestNode, TestNode];
    for (const node of world.nodes) node.keys = 1;
    const third = world.add();
    // The witness learns that there may be newcomers, and then nothing more.
    world.interfere = (from, to, kind, isResponse) => {
      if (kind !== "ring" || to !== witness.index || isResponse) return undefined;
      world.interfere = (a, b) => ([a, b].includes(witness.index) && b !== from ? null : undefined);
      return undefined;
    };
    await world.until(() => !third.cluster.refusesWrites(), 60_000, "the third is in");
    await comesBack(world, { lost, witness, third });
  });

  test("no node joins a cluster with data while the other storage node is down, until it is removed", async () => {
    const world = await formedWorld(2);
    const [first, away] = world.nodes as [TestNode, TestNode];
    for (const node of world.nodes) node.keys = 1;
    await world.runFor(3_000);
    world.kill(away);
    const third = world.add();
    await world.until(() => world.logged("joiners-wait").length > 0, 60_000, "refused");
    const { newcomers } = await world.settle(first.cluster.rebalancer.view());
    expect(newcomers[0]).toMatchObject({ id: third.id, takenInMs: null });
    expect(newcomers[0]?.reason).toContain(away.id);
    expect(first.cluster.layout()?.document.members).toHaveLength(2);
    const order = { ...NO_ORDER, replace: [{ node: away.id, by: third.id }] };
    expect(await world.settle(first.cluster.rebalancer.order(order, null))).toMatchObject({
      status: "ordered",
    });
  });
});

describe("a sole voter whose machine has lost all its databases", () => {
  async function twoMachines(): Promise<ClusterWorld> {
    const world = new ClusterWorld();
    for (const machine of "aabb") world.add({ bootstrapExpect: 4, region: "eu", machine });
    await world.until(() => areServing(world.nodes), 30_000, "formed");
    expect(world.nodes[0]?.cluster.layout()?.document.voters).toEqual([
      world.nodes[0]?.id as never,
    ]);
    return world;
  }

  const areServing = (nodes: readonly TestNode[]): boolean =>
    nodes.every(({ cluster }) => !cluster.refusesWrites());

  test("recovers with the rest of its machine, once every member of the other machine has responded", async () => {
    const world = await twoMachines();
    const [voter, second, , other] = world.nodes as [TestNode, TestNode, TestNode, TestNode];
    world.kill(other);
    for (const node of [voter, second]) world.restart(node, true);
    await world.runFor(20_000);
    expect(voter.cluster.layout()).toBeUndefined();
    world.restart(other);
    await world.until(() => areServing(world.nodes), 30_000, "recovered");
  });

  test("waits for a member of its machine that is down, which may know a newer layout", async () => {
    const world = await twoMachines();
    const [voter, second] = world.nodes as [TestNode, TestNode];
    world.kill(second);
    world.restart(voter, true);
    await world.runFor(20_000);
    expect(voter.cluster.layout()).toBeUndefined();
  });
});
