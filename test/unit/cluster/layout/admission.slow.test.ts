import { describe, expect, test } from "bun:test";
import { NO_ORDER, type RebalanceOrder } from "../../../../src/cluster/rebalance/control.ts";
import { ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { isSettled, layoutOf, shardsOf, withData } from "../../../support/ring-world.ts";

const order = (world: ClusterWorld, node: TestNode, what: Partial<RebalanceOrder>) =>
  world.settle(node.cluster.rebalancer.order({ ...NO_ORDER, ...what }, null));
const viewAt = (world: ClusterWorld, node: TestNode) =>
  world.settle(node.cluster.rebalancer.view());
const statusOf = (node: TestNode, at: TestNode) =>
  at.cluster.members().find(({ id }) => id === node.id);
const isMember = (node: TestNode, at: TestNode) =>
  layoutOf(at).members.some(({ id }) => id === node.id);
const phaseAt = (node: TestNode) => layoutOf(node).change?.round?.phase;

/** Drops requests to the node. Its own requests and their responses still arrive. */
function closePort(world: ClusterWorld, node: TestNode): void {
  world.interfere = (_, to, __, isResponse) =>
    to === node.index && !isResponse ? null : undefined;
}

function openPorts(world: ClusterWorld): void {
  world.interfere = () => undefined;
}

/** Lets more than the usual pause pass, and returns why the node still waits. */
async function reasonOf(world: ClusterWorld, node: TestNode, at: TestNode): Promise<string> {
  await world.runFor(45_000);
  const waiting = (await viewAt(world, at)).newcomers.find(({ id }) => id === node.id);
  expect(waiting?.takenInMs).toBeNull();
  return waiting?.reason ?? "";
}

/** A cluster whose newest node is copying its first shards. */
async function copying(size: number) {
  const { world, first } = await withData(size, { joinPauseMs: 1_000 });
  const late = world.add();
  late.work = { copied: 0 };
  await world.until(() => phaseAt(first) === "copying", 20_000, "copying");
  return { world, first, late };
}

describe("a newcomer that cannot be reached", () => {
  test("waits until it can, and status, ring and its own log name its peer address", async () => {
    const { world, first } = await withData(1);
    const late = world.add();
    closePort(world, late);
    const reason = await reasonOf(world, late, first);
    expect(reason).toContain(`cannot be reached at its peer address ${late.config.peerUrl}`);
    expect(statusOf(late, first)).toMatchObject({ state: "down", unreachable: reason });
    expect(world.logged("join-blocked")).toMatchObject([{ node: late.index, fields: { reason } }]);
    openPorts(world);
    await world.until(() => isSettled(late) && shardsOf(late) > 0, 60_000, "its share");
    expect(statusOf(late, first)?.state).toBe("up");
  });

  test("is not admitted by an order, which admits the others", async () => {
    const { world, first } = await withData(3);
    const [late, sound] = [world.add(), world.add()];
    closePort(world, late);
    await world.runFor(1_000);
    expect(await order(world, first, { takeIn: true })).toMatchObject({ status: "ordered" });
    expect([isMember(late, first), isMember(sound, first)]).toEqual([false, true]);
  });

  test.each([1, 2])("does not join an empty cluster that expects %d", async (bootstrapExpect) => {
    const world = new ClusterWorld();
    const first = world.add({ bootstrapExpect });
    closePort(world, world.add());
    await world.runFor(20_000);
    expect(layoutOf(first).members).toHaveLength(1);
  });
});

// `gyre cluster ring --wait` took such a view for the end of the rebalance.
test("a view that is gathered during an admission lists the newcomer", async () => {
  const { world, first } = await withData(3, { joinPauseMs: 1_000 });
  const late = world.add();
  while (first.cluster.members().every(({ id }) => id !== late.id)) await world.runFor(10);
  await world.runFor(500);
  world.interfere = (_, to, kind) => (to === 2 && kind === "ring" ? 1_500 : undefined);
  const views = [];
  while (!isMember(late, first)) {
    views.push(first.cluster.rebalancer.view());
    await world.runFor(50);
  }
  expect(views.length).toBeGreaterThan(0);
  for (const { members, newcomers } of await world.settle(Promise.all(views)))
    expect([...members, ...newcomers].map(({ id }) => id)).toContain(late.id);
});

describe("a newcomer that falls silent while it copies", () => {
  test("has its round aborted at once if writes need it, and can simply be removed", async () => {
    const { world, first, late } = await copying(1);
    world.kill(late);
    await world.until(() => isSettled(first), 12_000, "aborted");
    expect(await order(world, first, { remove: [late.id] })).toMatchObject({ status: "ordered" });
    await world.until(() => !isMember(late, first), 20_000, "removed");
  });

  test("keeps its round over a restart if writes do not need it", async () => {
    const { world, first, late } = await copying(3);
    world.kill(late);
    await world.runFor(30_000);
    expect(phaseAt(first)).toBe("copying");
  });

  test.each([1, 3])(
    "but still gossips is silent to status, ring and remove of %d",
    async (size) => {
      const { world, first, late } = await copying(size);
      closePort(world, late);
      await world.until(() => isSettled(first), size === 1 ? 20_000 : 90_000, "aborted");
      expect(statusOf(late, first)?.state).toBe("down");
      expect((await viewAt(world, first)).waits).toEqual({ why: "away", for: [late.id] });
      // It runs, so a forced layout could split the cluster.
      const forced = await world.settle(first.cluster.rebalancer.force([late.id]));
      expect("reason" in forced && forced.reason).toContain("are up, and not lost");
      expect(await order(world, first, { remove: [late.id] })).toMatchObject({ status: "ordered" });
      await world.until(() => late.removed > 0, 20_000, "it learns that it is removed");
    },
  );

  test("gets no new round when it restarts and still cannot be reached", async () => {
    const { world, first, late } = await copying(1);
    world.kill(late);
    await world.until(() => isSettled(first), 12_000, "aborted");
    const { version } = layoutOf(first);
    closePort(world, late);
    world.restart(late);
    await world.runFor(30_000);
    expect(layoutOf(first).version).toBe(version);
  });

  test("is not unreachable while another member reaches it", async () => {
    const { world, first, late } = await copying(3);
    world.interfere = (from, to) => (from === first.index && to === late.index ? null : undefined);
    await world.runFor(30_000);
    expect(statusOf(late, first)?.state).toBe("up");
    expect(await order(world, first, { remove: [late.id] })).toMatchObject({ status: "invalid" });
  });
});

test("a node whose own requests all fail calls no member unreachable", async () => {
  const { world, first } = await withData(3);
  world.interfere = (from, _, __, isResponse) =>
    from === first.index && !isResponse ? null : undefined;
  await world.runFor(30_000);
  expect(world.logged("peer-unreachable")).toEqual([]);
});

describe("a newcomer at the address of a storage member", () => {
  test("waits until the operator lets it replace that member", async () => {
    const { world, first, last } = await withData(3);
    world.kill(last);
    const fresh = world.add(last.config);
    const command = `gyre cluster replace ${last.id.slice(0, 8)} ${fresh.id.slice(0, 8)}`;
    expect(await reasonOf(world, fresh, first)).toContain(command);
    const replace = [{ node: last.id, by: fresh.id }];
    expect(await order(world, first, { replace })).toMatchObject({ status: "ordered" });
    await world.until(() => !isMember(last, first), 30_000, "replaced");
    expect(shardsOf(fresh)).toBe(16);
  });

  test("takes that member's place by itself with --auto-replace", async () => {
    const { world, first, last } = await withData(3);
    world.kill(last);
    const fresh = world.add({ ...last.config, autoReplace: true });
    await world.until(() => !isMember(last, first), 30_000, "replaced");
    expect([shardsOf(fresh), layoutOf(first).members.length]).toEqual([16, 3]);
  });

  test("accepts no loss with --auto-replace", async () => {
    const { world, first, last } = await withData(3, { copies: 1 });
    world.kill(last);
    const fresh = world.add({ ...last.config, autoReplace: true });
    expect(await reasonOf(world, fresh, first)).toContain("--accept-loss");
  });

  test("at another address, replaces nobody with --auto-replace", async () => {
    const { world, first, last } = await withData(3);
    world.kill(last);
    const fresh = world.add({ autoReplace: true });
    await world.until(() => isMember(fresh, first), 60_000, "it has joined");
    expect([isMember(last, first), layoutOf(first).change?.leaving]).toEqual([true, []]);
  });

  test("joins once that member is removed", async () => {
    const { world, first, last } = await withData(4);
    world.kill(last);
    const fresh = world.add(last.config);
    await world.runFor(15_000);
    await order(world, first, { remove: [last.id] });
    await world.until(() => isMember(fresh, first), 45_000, "it has joined");
  });
});

test("a gateway joins at the address of a former gateway", async () => {
  const { world, first } = await withData(1);
  const old = world.add({ role: "gateway" });
  await world.until(() => isMember(old, first), 10_000, "the first has joined");
  world.kill(old);
  const fresh = world.add(old.config);
  await world.until(() => isMember(fresh, first), 10_000, "the second has joined");
});

describe("--auto-join=false", () => {
  test("keeps a node waiting until a plan is applied, while others join", async () => {
    const { world, first } = await withData(3);
    const [held, other] = [world.add({ autoJoin: false }), world.add()];
    expect(await reasonOf(world, held, first)).toContain("--auto-join=false");
    expect([isMember(held, first), isMember(other, first)]).toEqual([false, true]);
    expect(await order(world, first, { takeIn: true })).toMatchObject({ status: "ordered" });
    await world.until(() => isSettled(held) && shardsOf(held) > 0, 30_000, "its share");
  });

  test("does not keep a cluster from forming", async () => {
    const world = await formedWorld(3, 1, { autoJoin: false });
    expect(world.nodes.map(shardsOf)).toEqual([16, 16, 16]);
  });
});

describe("--replace", () => {
  test("takes over exactly the shards of a dead member, without the pause, at its address", async () => {
    const { world, first, last } = await withData(4);
    const ownersWith = (node: TestNode) =>
      layoutOf(first).assignments["default"]?.map((owners) =>
        owners.map((owner) => (owner === node.id ? "it" : owner)).sort(),
      );
    const before = ownersWith(last);
    world.kill(last);
    const fresh = world.add({ ...last.config, replace: "node-3", autoJoin: false });
    await world.until(() => !isMember(last, first), 25_000, "replaced");
    expect(ownersWith(fresh)).toEqual(before);
    const { version } = layoutOf(first);
    world.restart(fresh);
    await world.runFor(20_000);
    expect([layoutOf(first).version, fresh.cluster.refusesWrites()]).toEqual([version, false]);
  });

  test.each([
    ["node-2", "that node is not down"],
    ["node-9", "no storage member has that name"],
    ["7071", "Give an id"],
  ])("%s waits: %s", async (replace, reason) => {
    const { world, first } = await withData(3);
    expect(await reasonOf(world, world.add({ replace }), first)).toContain(reason);
  });

  test("is told why it waits by members only", async () => {
    const { world } = await withData(3);
    const other = world.add({ autoJoin: false });
    await world.runFor(3_000);
    const fresh = world.add({ replace: "node-9", join: [other.config.peerUrl] });
    world.interfere = (from, to, kind) =>
      kind === "join" && from === fresh.index && to !== other.index ? null : undefined;
    await world.runFor(12_000);
    expect(world.logged("join-blocked").filter(({ node }) => node === fresh.index)).toEqual([]);
  });

  test("never accepts a loss", async () => {
    const { world, first, last } = await withData(3, { copies: 1 });
    world.kill(last);
    const fresh = world.add({ replace: last.id.slice(0, 8) });
    expect(await reasonOf(world, fresh, first)).toContain("--accept-loss");
  });

  test("admits only one of two nodes that name the same member", async () => {
    const { world, first, last } = await withData(3);
    world.kill(last);
    const both = [world.add({ replace: "node-2" }), world.add({ replace: "node-2" })];
    for (const node of both) node.work = { copied: 0 };
    await world.runFor(45_000);
    expect(both.filter((node) => isMember(node, first))).toHaveLength(1);
  });
});
