/** Machines whose members are configured as a supervisor does it: they form a cluster, grow, shrink and are replaced. */
import { describe, expect, test } from "bun:test";
import type { ClusterConfig } from "../../../src/cluster/layout/cluster-options.ts";
import { NO_ORDER, type RebalanceOrder } from "../../../src/cluster/rebalance/control.ts";
import { isAtRest } from "../../../src/core/rebalance/plan.ts";
import { ClusterWorld, type TestNode } from "../../support/cluster-world.ts";
import { layoutOf, shardsOf, withData } from "../../support/ring-world.ts";

const QUICK = { region: "eu", joinPauseMs: 1_000, gossipIntervalMs: 1_000 };
const TAKE_IN = { ...NO_ORDER, takeIn: true };
const peerUrl = (machine: string, stripe = 0): string => `http://${machine}:${7071 + stripe}`;
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

function asMember(machine: string, stripe: number, cores: number): Partial<ClusterConfig> {
  return { ...QUICK, machine, stripe, cores, weight: 1 / cores, url: `http://${machine}:7070` };
}

/** `options` are those of member 0. */
function start(
  world: ClusterWorld,
  machine: string,
  cores: number,
  options: Partial<ClusterConfig> = {},
  stripes = upTo(cores),
): TestNode[] {
  const seed = world.nodes.find(({ running }) => running)?.config.peerUrl;
  const join = seed === undefined ? [] : [seed];
  return stripes.map((stripe) =>
    world.add({
      ...asMember(machine, stripe, cores),
      peerUrl: peerUrl(machine, stripe),
      ...(stripe === 0 ? { join, ...options } : { join: [peerUrl(machine), ...join] }),
    }),
  );
}

function restartWith(
  world: ClusterWorld,
  nodes: readonly TestNode[],
  machine: string,
  cores: number,
): void {
  for (const [stripe, node] of nodes.entries()) {
    node.config = { ...node.config, ...asMember(machine, stripe, cores) };
    world.restart(node);
  }
}

function formed(world: ClusterWorld): Promise<void> {
  const isReady = () => world.nodes.every(({ cluster }) => !cluster.refusesWrites());
  return world.until(isReady, 60_000, "the cluster forms");
}

/** Machines a, b and c, with data. */
async function threeMachines(cores: number) {
  const world = new ClusterWorld();
  for (const machine of "abc") start(world, machine, cores, { bootstrapExpect: 3 });
  await formed(world);
  for (const node of world.nodes) node.keys = 100;
  await world.runFor(2_000);
  return { world, first: world.nodes[0] as TestNode, c: world.nodes.slice(2 * cores) };
}

function settled(world: ClusterWorld, node: TestNode, members: number): Promise<void> {
  const isDone = () => layoutOf(node).members.length === members && isAtRest(layoutOf(node));
  return world.until(isDone, 90_000, `the layout settles with ${members} members`);
}

/** Such as "0/2:0.5 1/2:0.5": the stripe, cores and weight of each member of the machine. */
function shapeOf(node: TestNode, machine: string): string {
  const members = layoutOf(node).members.filter((member) => member.machine === machine);
  return members
    .map(({ stripe, cores, weight }) => `${stripe}/${cores}:${weight}`)
    .sort()
    .join(" ");
}

const order = (world: ClusterWorld, node: TestNode, wanted: RebalanceOrder) =>
  world.settle(node.cluster.rebalancer.order(wanted, null));

const reasonsAt = ({ cluster }: TestNode): string =>
  cluster
    .members()
    .flatMap(({ notAdmitted }) => notAdmitted ?? [])
    .join("\n");

describe("a new cluster", () => {
  test("of one machine waits for all its members", async () => {
    const world = new ClusterWorld();
    const [first] = start(world, "a", 4, {}, [0, 1, 2]) as [TestNode];
    await world.runFor(5_000);
    expect(layoutOf(first).formed).toBe(false);
    start(world, "a", 4, {}, [3]);
    await formed(world);
    expect(world.nodes.map(shardsOf)).toEqual([4, 4, 4, 4]);
    expect(world.logged("formed-on-few-machines")).toEqual([]);
  });

  test.each([
    ["--join", {}],
    ["--founders", { join: [], founders: [..."abc"].map((machine) => peerUrl(machine)) }],
  ])("with %s counts supervisors, and begins without a rebalance", async (_, options) => {
    const world = new ClusterWorld();
    for (const machine of "ab") start(world, machine, 2, { bootstrapExpect: 3, ...options });
    start(world, "c", 2, { bootstrapExpect: 3, ...options }, [0]);
    await world.runFor(15_000);
    expect(world.nodes.every(({ cluster }) => cluster.refusesWrites())).toBe(true);
    start(world, "c", 2, {}, [1]);
    await formed(world);
    const { change, assignments } = layoutOf(world.nodes[0] as TestNode);
    const groups = new Set(assignments["default"]?.map((owners) => [...owners].sort().join()));
    expect([change, groups.size]).toEqual([null, 2]);
  });

  test("labels its creator, which was restarted with --cores", async () => {
    const world = new ClusterWorld();
    const first = world.add({ ...QUICK, peerUrl: peerUrl("a"), bootstrapExpect: 2 });
    restartWith(world, [first], "a", 2);
    start(world, "a", 2, {}, [1]);
    start(world, "b", 1);
    await formed(world);
    expect(shapeOf(first, "a")).toBe("0/2:0.5 1/2:0.5");
  });

  test("forms if its creator is restarted with fewer cores", async () => {
    const world = new ClusterWorld();
    restartWith(world, start(world, "a", 4, {}, [0]), "a", 1);
    await formed(world);
  });

  test("of nodes that are labelled by hand counts nodes, and warns of too few machines", async () => {
    const world = new ClusterWorld();
    for (const machine of "aab") world.add({ ...QUICK, machine, bootstrapExpect: 3 });
    await formed(world);
    expect(world.logged("formed-on-few-machines")[0]?.fields).toMatchObject({
      machines: 2,
      copies: 3,
    });
  });
});

describe("--cores", () => {
  test("adds no member before the first has found its cluster", async () => {
    const { world } = await withData(3, QUICK);
    const [newcomer] = start(world, "d", 2, {}, [0]) as [TestNode];
    expect(newcomer.cluster.supervised.whyNotAddMembers()).toContain("not found its cluster");
    await world.runFor(2_000);
    expect(newcomer.cluster.supervised.whyNotAddMembers()).toBeNull();
  });

  test("on a node without a label waits for one plan, which labels it and admits the other members", async () => {
    const { world, first, last } = await withData(3, QUICK);
    restartWith(world, [last], "c", 2);
    const [newcomer] = start(world, "c", 2, {}, [1]) as [TestNode];
    await world.runFor(8_000);
    expect([layoutOf(first).members.length, reasonsAt(first)]).toEqual([
      3,
      expect.stringContaining("gyre cluster plan"),
    ]);
    await order(world, first, TAKE_IN);
    await settled(world, first, 4);
    expect([shapeOf(first, "c"), shardsOf(newcomer)]).toEqual(["0/2:0.5 1/2:0.5", 8]);
  });

  test("raised on a labelled machine admits the new members together, with the new weights", async () => {
    const { world, first, c } = await threeMachines(2);
    const { version } = layoutOf(first);
    restartWith(world, c, "c", 4);
    start(world, "c", 4, {}, [2]);
    await world.runFor(10_000);
    expect([layoutOf(first).version, reasonsAt(first)]).toEqual([version, ""]);
    await world.runFor(30_000);
    expect(reasonsAt(first)).toContain("missing: 3");
    start(world, "c", 4, {}, [3]);
    await world.until(() => layoutOf(first).version > version, 20_000, "the layout changes");
    expect(shapeOf(first, "c")).toBe("0/4:0.25 1/4:0.25 2/4:0.25 3/4:0.25");
  });

  test("lowered drains the surplus members in one order, which may be repeated", async () => {
    const { world, first, c } = await threeMachines(3);
    const [, second, third] = c as [TestNode, TestNode, TestNode];
    restartWith(world, c, "c", 1);
    await world.runFor(3_000);
    const leave = ({ cluster }: TestNode) => world.settle(cluster.supervised.orderLeave());
    expect([await leave(third), third.cluster.supervised.isDrained()]).toEqual([
      { status: "ordered" },
      false,
    ]);
    expect(layoutOf(third).change?.leaving.map(({ id }) => id)).toEqual([second.id, third.id]);
    await world.settle(first.cluster.rebalancer.abort());
    await world.runFor(2_000);
    expect((await leave(second)).status).toBe("pending");
    await order(world, first, TAKE_IN);
    world.restart(second);
    expect([await leave(second), await leave(second)]).toEqual([
      { status: "ordered" },
      { status: "ordered" },
    ]);
    await settled(world, first, 7);
    await world.until(
      () => second.removed * third.removed > 0,
      10_000,
      "both learn of their removal",
    );
    expect([shapeOf(first, "c"), third.cluster.supervised.isDrained()]).toEqual(["0/1:1", true]);
  });

  test("lowered waits while the disk has no space for a second copy", async () => {
    const { world, c } = await threeMachines(2);
    restartWith(world, c, "c", 1);
    for (const node of world.nodes) node.bytes = 1_000_000;
    for (const node of c) node.freeBytes = 1;
    await world.runFor(3_000);
    const outcome = await world.settle((c[1] as TestNode).cluster.supervised.orderLeave());
    expect(outcome.status).toBe("pending");
    expect("reason" in outcome && outcome.reason).toContain("free space there");
  });

  test("lowered again before a member was admitted removes its id", async () => {
    const { world, first } = await threeMachines(1);
    const [surplus] = start(world, "c", 1, {}, [1]) as [TestNode];
    await world.runFor(8_000);
    expect(await world.settle(surplus.cluster.supervised.orderLeave())).toEqual({
      status: "ordered",
    });
    await world.until(() => surplus.removed > 0, 30_000, "it is removed");
    expect([layoutOf(first).members.length, layoutOf(first).removed]).toEqual([3, [surplus.id]]);
  });

  test("with the label of another machine waits", async () => {
    const { world, first } = await threeMachines(1);
    start(world, "c", 1, { peerUrl: peerUrl("elsewhere") });
    await world.runFor(8_000);
    expect(reasonsAt(first)).toContain("correct its --machine");
  });
});

describe("a machine that has lost its disk", () => {
  function expectPairedByStripe(
    first: TestNode,
    old: readonly TestNode[],
    fresh: readonly TestNode[],
  ): void {
    const expected = old.map(({ id }, at) => ({
      id,
      successor: fresh[at]?.id ?? null,
      isLost: true,
    }));
    expect(layoutOf(first).change?.leaving).toEqual(expected);
  }

  test.each([
    ["its name", "c", "c", 2],
    ["its address, under a new name", "c:7070", "d", 3],
    ["a member's address, with fewer cores", peerUrl("c", 1), "c", 1],
  ])("is replaced by stripe, with --replace and %s", async (_, replace, machine, cores) => {
    const { world, first, c } = await threeMachines(2);
    for (const node of c) world.kill(node);
    const fresh = start(world, machine, cores, { replace }, upTo(cores).reverse()).reverse();
    await world.until(() => layoutOf(first).change !== null, 60_000, "it is replaced");
    expectPairedByStripe(first, c, fresh);
    await settled(world, first, 4 + cores);
  });

  test("waits for an order, in which any pair of members stands for the machines", async () => {
    const { world, first, c } = await threeMachines(2);
    for (const node of c) world.kill(node);
    const fresh = start(world, "c", 2);
    await world.runFor(15_000);
    expect(layoutOf(first).change).toBeNull();
    const replace = [{ node: (c[0] as TestNode).id, by: (fresh[1] as TestNode).id }];
    await order(world, first, { ...NO_ORDER, replace });
    expectPairedByStripe(first, c, fresh);
  });

  test("gets one member at first, in a cluster without labels", async () => {
    const { world, first, last } = await withData(3, QUICK);
    world.kill(last);
    const fresh = start(world, "c", 2, { replace: last.config.peerUrl });
    await world.until(() => layoutOf(first).removed.length > 0, 60_000, "it is replaced");
    await world.runFor(8_000);
    expect(layoutOf(first).members.slice(2)).toMatchObject([{ id: fresh[0]?.id, weight: 1 }]);
  });
});
