/** Labelling a running cluster, and joins of labelled nodes. */
import { describe, expect, test } from "bun:test";
import {
  NO_ORDER,
  type RebalanceOrder,
  type RebalancePlan,
} from "../../../../src/cluster/rebalance/control.ts";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { usesMachines } from "../../../../src/core/layout/machines.ts";
import { ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { layoutOf, withData } from "../../../support/ring-world.ts";

const EU = { region: "eu", joinPauseMs: 1_000 };
const TAKE_IN = { ...NO_ORDER, takeIn: true };
const DEFAULT = parseNamespaceId(1);

/** Restarts the nodes in turn. A dash stands for no label. */
async function restartAs(world: ClusterWorld, labels: string): Promise<void> {
  for (const [at, label] of [...labels].entries()) {
    const node = world.nodes[at] as TestNode;
    const { machine: _, ...config } = node.config;
    node.config = label === "-" ? config : { ...config, machine: label };
    world.restart(node);
    await world.runFor(200);
  }
  await world.runFor(2_000);
}

async function planned(world: ClusterWorld, node: TestNode): Promise<RebalancePlan> {
  const outcome = await world.settle(node.cluster.rebalancer.plan(TAKE_IN));
  if (outcome.status !== "planned") throw new Error(`${outcome.status}: ${outcome.reason}`);
  return outcome.plan;
}

async function apply(world: ClusterWorld, node: TestNode, order: RebalanceOrder = TAKE_IN) {
  expect(await world.settle(node.cluster.rebalancer.order(order, null))).toMatchObject({
    status: "ordered",
  });
}

function caughtUp(world: ClusterWorld, node: TestNode): Promise<void> {
  const isDone = (): boolean => {
    const { relabelling, regrouping, change } = layoutOf(node);
    return relabelling === undefined && regrouping === undefined && change?.round == null;
  };
  return world.until(isDone, 60_000, "the cluster has caught up with its labels");
}

const labelsOf = (node: TestNode): string =>
  layoutOf(node)
    .members.map(({ machine }) => machine ?? "-")
    .join("");

const viewOf = (world: ClusterWorld, node: TestNode) =>
  world.settle(node.cluster.rebalancer.view());

function protect(world: ClusterWorld, { cluster: { settings } }: TestNode) {
  return world.settle(settings.set(DEFAULT, { ...settings.get(DEFAULT), strict: true }));
}

describe("labels", () => {
  test("wait for a plan, and can be removed by another", async () => {
    const { world, first, last } = await withData(6, EU);
    await restartAs(world, "aabbcc");
    expect(labelsOf(first)).toBe("------");
    const plan = await planned(world, last);
    expect(plan.members[0]).toMatchObject({ machine: "a", machineBefore: null, change: "changes" });
    const outcome = await world.settle(last.cluster.rebalancer.order(TAKE_IN, plan.id));
    expect(outcome.status).toBe("ordered");
    expect(layoutOf(last).relabelling).toEqual({ since: layoutOf(last).version });
    await caughtUp(world, last);
    const layout = last.cluster.layout();
    for (const nodes of [layoutOf(last).voters, ...(layoutOf(last).assignments["default"] ?? [])]) {
      expect(new Set(nodes.map((node) => layout?.machineOf(node))).size).toBe(3);
    }

    await restartAs(world, "------");
    const removal = await planned(world, first);
    expect(removal.members[0]?.machineBefore).toBe("a");
    await apply(world, first);
    expect([labelsOf(first), usesMachines(layoutOf(first))]).toEqual(["------", true]);
    await caughtUp(world, first);
  });

  test("that put no two members on one machine need no phases", async () => {
    const { world, first } = await withData(3, EU);
    await restartAs(world, "abc");
    await apply(world, first);
    expect([layoutOf(first).relabelling, layoutOf(first).regrouping]).toEqual([
      undefined,
      undefined,
    ]);
  });
});

describe("a labelled newcomer", () => {
  test("joins a cluster without labels unlabelled, unless it shares its machine", async () => {
    const { world, first } = await withData(3, EU);
    await restartAs(world, "abc");
    world.add({ ...EU, machine: "d" });
    const sharer = world.add({ ...EU, machine: "a" });
    await world.runFor(10_000);
    expect(labelsOf(first)).toBe("----");
    expect((await viewOf(world, first)).newcomers).toMatchObject([
      { id: sharer.id, takenInMs: null, reason: expect.stringContaining("gyre cluster plan") },
    ]);
    await apply(world, first);
    expect(labelsOf(first)).toBe("abcda");
  });

  test("brings its label to a forming cluster", async () => {
    const world = new ClusterWorld();
    const first = world.add({ ...EU, bootstrapExpect: 3 });
    world.add(EU);
    world.add({ ...EU, machine: "c" });
    await world.runFor(5_000);
    expect(labelsOf(first)).toBe("--c");
  });

  test("joins an empty labelled cluster with the rest of its machine, but not from another zone", async () => {
    const world = await formedWorld(1, 1, { ...EU, machine: "a" });
    const [first] = world.nodes as [TestNode];
    for (const machine of "abbcc") world.add({ ...EU, machine });
    world.add({ ...EU, machine: "a", zone: "b" });
    await world.until(() => labelsOf(first) === "aabbcc", 20_000, "they join");
    expect(layoutOf(first)).toMatchObject({ change: null, regrouping: { before: [{}] } });
    await caughtUp(world, first);
    expect((await viewOf(world, first)).newcomers[0]?.reason).toContain("one zone");
  });

  test("that disagrees with another about their machine's zone keeps no third node out", async () => {
    const world = await formedWorld(1, 1, { ...EU, machine: "a" });
    const [first] = world.nodes as [TestNode];
    for (const zone of "xy") world.add({ ...EU, machine: "b", zone });
    world.add({ ...EU, machine: "c" });
    await world.until(() => labelsOf(first).includes("c"), 20_000, "the third joins");
    expect(labelsOf(first)).toBe("ac");
  });
});

describe("a relabelling", () => {
  test("waits for each member's earlier writes, but not for a lost member's", async () => {
    const { world, first, last } = await withData(5, EU);
    await restartAs(world, "aabcc");
    last.work = { deliveredUnder: 0 };
    await apply(world, first);
    await world.runFor(30_000);
    expect((await viewOf(world, first)).waits).toEqual({ why: "handing-over", for: [last.id] });
    world.kill(last);
    await world.runFor(25_000);
    expect((await viewOf(world, first)).stalls).toMatchObject([
      { cause: "unreachable", node: last.id },
    ]);
    await apply(world, first, { ...NO_ORDER, remove: [last.id] });
    await caughtUp(world, first);
  });
});

describe("settings", () => {
  /** Machine a has five of the seven members. */
  async function lopsided() {
    const { world, first, last } = await withData(7, EU);
    await restartAs(world, "aaaaabc");
    return { world, first, last, b: world.nodes[5] as TestNode };
  }

  test("need a majority of the machines, for a change and for a reader", async () => {
    const { world, first, last, b } = await lopsided();
    await apply(world, first);
    await caughtUp(world, first);
    const cutOff = (isOnA: (node: number) => boolean) => {
      world.interfere = (from, to) => (isOnA(from) === isOnA(to) ? undefined : null);
    };
    cutOff((node) => node < 5);
    expect([await protect(world, first), await protect(world, last)]).toEqual([
      "unavailable",
      "stored",
    ]);
    expect(await world.settle(last.cluster.syncAll())).toEqual([]);
    expect(await world.settle(first.cluster.syncAll())).toEqual([b.id, last.id]);
  });

  test("reach the new majority before the old one stops counting", async () => {
    const { world, first, last, b } = await lopsided();
    world.interfere = (from, to, kind) =>
      kind === "settings" && Math.max(from, to) >= 5 ? null : undefined;
    expect(await protect(world, first)).toBe("stored");
    await apply(world, first);
    await world.runFor(30_000);
    expect(layoutOf(last).regrouping).toBeDefined();
    expect(await protect(world, first)).toBe("unavailable");
    // Without gossip, only the driver can bring them.
    world.interfere = (_from, _to, kind) => (kind === "gossip" ? null : undefined);
    await world.until(() => layoutOf(first).regrouping === undefined, 20_000, "the phase ends");
    expect([b, last].some(({ cluster }) => cluster.settings.get(DEFAULT).strict)).toBe(true);
  });

  test("are not acknowledged under the old majority by a node that has missed the labels", async () => {
    const { world, first, last } = await lopsided();
    const stale = world.nodes[4] as TestNode;
    world.interfere = (from, to) => (from === stale.index || to === stale.index ? null : undefined);
    await apply(world, first);
    await world.until(() => layoutOf(last).regrouping === undefined, 30_000, "the phase ends");
    world.interfere = (from, to, kind) =>
      Math.max(from, to) < 5 && kind === "settings" ? undefined : null;
    expect(labelsOf(stale)).toBe("-------");
    expect(await protect(world, stale)).toBe("unavailable");
    expect(labelsOf(stale)).toBe("aaaaabc");
  });
});

test("the witnesses of a suspicion are on a third machine", async () => {
  const world = new ClusterWorld();
  for (const machine of "aaabbbc") world.add({ ...EU, machine, bootstrapExpect: 7 });
  await world.runFor(5_000);
  const [accuser, , , suspect] = world.nodes as [TestNode, TestNode, TestNode, TestNode];
  const witnesses: number[] = [];
  for (const { index, handlers } of world.nodes) {
    const { probe } = handlers;
    if (probe === undefined) throw new Error("No handler of probes");
    Object.assign(handlers, {
      probe: (...[fields, context]: Parameters<typeof probe>) => {
        if (context.from === accuser.id && fields[0] === suspect.id) witnesses.push(index);
        return probe(fields, context);
      },
    });
  }
  // The accuser must find out for itself.
  world.interfere = (from, to, kind) =>
    kind === "probe" && from !== accuser.index && to !== accuser.index ? 10_000 : undefined;
  world.kill(suspect);
  await world.until(() => witnesses.length > 0, 20_000, "a witness is asked");
  await world.runFor(100);
  expect(witnesses).toEqual([6]);
});

test("a member behind a firewall is unreachable, although the others on its machine reach it", async () => {
  const world = new ClusterWorld();
  for (const machine of "abccc") world.add({ ...EU, machine, bootstrapExpect: 5 });
  await world.runFor(5_000);
  world.interfere = (from, to, _kind, isResponse) =>
    from < 2 && to === 4 && !isResponse ? null : undefined;
  await world.runFor(40_000);
  expect(world.logged("peer-unreachable").map(({ fields }) => fields["node"])).toContain(
    world.nodes[4]?.id,
  );
});
