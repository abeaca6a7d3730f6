import { describe, expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import {
  NO_ORDER,
  type RebalanceOrder,
  type RebalancePlan,
} from "../../../../src/cluster/rebalance/control.ts";
import type { ClusterWorld, TestNode } from "../../../support/cluster-world.ts";
import { isSettled, layoutOf, shardsOf, withData } from "../../../support/ring-world.ts";

async function planned(
  world: ClusterWorld,
  node: TestNode,
  order: Partial<RebalanceOrder>,
): Promise<RebalancePlan> {
  const outcome = await world.settle(node.cluster.rebalancer.plan({ ...NO_ORDER, ...order }));
  if (outcome.status !== "planned") throw new Error(`${outcome.status}: ${outcome.reason}`);
  return outcome.plan;
}

const order = (world: ClusterWorld, node: TestNode, what: Partial<RebalanceOrder>, plan?: string) =>
  world.settle(node.cluster.rebalancer.order({ ...NO_ORDER, ...what }, plan ?? null));

describe("an operator", () => {
  test("admits a newcomer at once by the displayed plan, at any node", async () => {
    const { world, first, last } = await withData(4);
    const late = world.add({ region: "us" });
    await world.runFor(3_000);
    const plan = await planned(world, first, { takeIn: true });
    const joins = plan.members.find(({ id }) => id === late.id);
    expect(joins).toMatchObject({ change: "joins", unitsBefore: 0, bytesBefore: 0 });
    expect(joins?.unitsAfter).toBeGreaterThan(0);
    expect(plan.moves.every(({ to }) => to === late.id)).toBe(true);
    // Not a voter, so it forwards the order.
    expect(layoutOf(last).voters).not.toContain(last.id);
    expect(await order(world, last, { takeIn: true }, plan.id)).toMatchObject({
      status: "ordered",
    });
    expect(layoutOf(last).members).toHaveLength(5);
    await world.until(() => shardsOf(late) === joins?.unitsAfter, 20_000, "its share");
  });

  // The node that joins does the copying, so a rate that only members got would limit nothing.
  test("sets the copy rate of all members, and of a node that waits to join", async () => {
    const { world, first } = await withData(4);
    const late = world.add({ region: "us" });
    await world.runFor(3_000);
    expect(layoutOf(first).members.map(({ id }) => id)).not.toContain(late.id);
    const outcome = await world.settle(first.cluster.rebalancer.setCopyRate(65_536));
    expect(outcome).toMatchObject({ status: "ordered", missed: [] });
    expect(world.nodes.map(({ copyRate }) => copyRate)).toEqual(Array(5).fill(65_536));
  });

  test("hears of each node that kept its copy rate, and fails only for a member that seems up", async () => {
    const { world, first, last } = await withData(4);
    const late = world.add({ region: "us" });
    await world.runFor(3_000);
    const setRate = () => world.settle(first.cluster.rebalancer.setCopyRate(65_536));
    world.kill(late);
    expect(await setRate()).toMatchObject({
      status: "ordered",
      missed: [{ id: late.id, peerUrl: expect.stringContaining("http") }],
    });
    world.kill(last);
    expect(await setRate()).toEqual({
      status: "unavailable",
      reason: `These nodes did not respond and keep their rate: ${last.id}`,
    });
    await world.runFor(120_000);
    expect(await setRate()).toMatchObject({ status: "ordered", missed: [{ id: last.id }] });
  });

  // Each restart logged `member-down` for it, because the address book still had it.
  test("hears no more of a removed member, also after a restart", async () => {
    const { world, first, last } = await withData(4);
    world.kill(last);
    await world.runFor(30_000);
    await order(world, first, { remove: [last.id] });
    await world.until(() => layoutOf(first).members.length === 3, 120_000, "it is removed");
    const warnings = () =>
      ["member-suspected", "member-down"]
        .flatMap((event) => world.logged(event))
        .filter(({ fields }) => fields["node"] === last.id).length;
    const before = warnings();
    world.restart(first);
    await world.runFor(30_000);
    expect([before > 0, warnings(), first.cluster.liveness(last.id)]).toEqual([
      true,
      before,
      "down",
    ]);
  });

  test.each(["the elector", "the other one"])(
    "lets %s of two leave only when its tokens are passed on",
    async (who) => {
      const { world, first, last } = await withData(2);
      const [leaver, heir] = who === "the elector" ? [first, last] : [last, first];
      world.interfere = (_, __, kind) => (kind === "tokens" ? null : undefined);
      const id = "a".repeat(16);
      const grants = [{ allow: ["read"], namespace: "*", prefix: "" }] as const;
      const token = { id, digest: new Uint8Array(32), name: "shop", expiresAtMs: 0, grants };
      await world.settle(leaver.cluster.access.create(token));
      await order(world, first, { leave: [leaver.id], acceptsFewerCopies: true });
      await world.runFor(20_000);
      expect(layoutOf(heir).voters).toEqual([first.id]);
      world.interfere = () => undefined;
      await world.until(() => leaver.removed > 0, 20_000, "it is removed");
      expect(heir.cluster.access.find(id)?.name).toBe("shop");
    },
  );

  test("removes a successor that has died before it took over", async () => {
    const { world, first, last } = await withData(4);
    const late = world.add();
    late.work = { copied: 0 };
    await world.runFor(3_000);
    await order(world, first, { replace: [{ node: last.id, by: late.id }] });
    world.kill(late);
    await world.runFor(20_000);
    expect(await order(world, first, { remove: [late.id] })).toMatchObject({ status: "ordered" });
    await world.until(() => layoutOf(first).members.length === 3, 120_000, "both are removed");
  });

  test("is not left with a sole voter that has died since its last report", async () => {
    const { world, first, last } = await withData(3);
    const heir = world.nodes[1] as TestNode;
    await order(world, first, { leave: [first.id], acceptsFewerCopies: true });
    await world.until(
      () => layoutOf(first).change?.round?.phase === "switched",
      20_000,
      "switched",
    );
    // The next poll waits for this node in vain.
    world.interfere = (_, to, kind) => (kind === "ring" && to === last.index ? null : undefined);
    await world.runFor(800);
    world.kill(heir);
    world.interfere = () => undefined;
    await world.until(() => isSettled(first), 20_000, "the wave has ended");
    expect(layoutOf(first).voters).toEqual([last.id]);
  });

  test("is refused when the cluster has moved past the plan", async () => {
    const { world, first, last } = await withData(4);
    const plan = await planned(world, first, { leave: [last.id] });
    const settings = first.cluster.createNamespace("other", { name: "default" });
    expect(await world.settle(settings)).toEqual({ status: "created" });
    // A namespace moves nothing.
    const [, second] = world.nodes as [TestNode, TestNode];
    const again = await planned(world, second, { leave: [last.id] });
    expect(again.id).toBe(plan.id);
    world.add({ role: "gateway" });
    await world.until(() => layoutOf(first).members.length === 5, 20_000, "a gateway came");
    const late = await order(world, first, { leave: [last.id] }, plan.id);
    expect(late.status).toBe("moved-on");
  });

  test("lets a node leave: it hands over, and is removed when it holds nothing more", async () => {
    const { world, first, last } = await withData(4);
    last.work = { holdsNothing: false };
    expect(await order(world, first, { leave: [last.id] })).toMatchObject({ status: "ordered" });
    await world.until(() => shardsOf(last) === 0, 30_000, "its units are gone");
    await world.runFor(20_000);
    expect(layoutOf(first).members).toHaveLength(4);
    const view = await world.settle(first.cluster.rebalancer.view());
    expect(view.waits).toEqual({ why: "handing-over", for: [last.id] });
    expect(view.members.find(({ id }) => id === last.id)?.role).toBe("leaves");
    last.work = {};
    await world.until(() => last.removed > 0, 20_000, "it has heard that it is removed");
    expect(layoutOf(first).members).toHaveLength(3);
    expect(last.cluster.layout()).toBeUndefined();
    world.restart(last);
    expect(last.removed).toBe(2);
    expect(last.cluster.trouble()).toContain("was removed from the cluster");
  });

  test("is refused a leave if the others lack free space, and only warned if the node is lost", async () => {
    const { world, first, last } = await withData(4);
    for (const node of world.nodes) node.bytes = 1_000_000;
    await world.runFor(3_000);
    first.freeBytes = 1;
    const leave = await world.settle(
      first.cluster.rebalancer.plan({ ...NO_ORDER, leave: [last.id] }),
    );
    expect("reason" in leave && leave.reason).toMatch(/its disk has .* left: add a node first/);
    world.kill(last);
    await world.until(() => first.cluster.liveness(last.id) === "down", 60_000, "down");
    const { warnings } = await planned(world, first, { remove: [last.id] });
    expect(warnings.join()).toContain("its disk has");
  });

  test("lets the only voter leave: the node that stays goes on alone", async () => {
    const { world, first, last } = await withData(2);
    expect(layoutOf(last).voters).toEqual([first.id]);
    const refused = await order(world, last, { leave: [first.id] });
    expect("reason" in refused && refused.reason).toContain("only 1 would be left");
    const leave = { leave: [first.id], acceptsFewerCopies: true };
    expect(await order(world, last, leave)).toMatchObject({ status: "ordered" });
    await world.until(() => first.removed > 0, 60_000, "it is removed");
    expect(layoutOf(last).voters).toEqual([last.id]);
    expect(shardsOf(last)).toBe(16);
    expect(last.cluster.refusesWrites()).toBe(false);
  });

  test("replaces a dead node by a new one, slot for slot", async () => {
    const { world, first, last } = await withData(4);
    const before = layoutOf(first).assignments["default"] ?? [];
    world.kill(last);
    const fresh = world.add({ region: last.config.region });
    const isDown = () => first.cluster.liveness(last.id) === "down";
    await world.until(isDown, 60_000, "it is known to be down");
    const by = { replace: [{ node: last.id, by: fresh.id }] };
    expect(await order(world, first, by)).toMatchObject({ status: "ordered" });
    await world.until(() => layoutOf(first).removed.includes(last.id), 60_000, "replaced");
    const expected = before.map((owners) =>
      owners.map((owner) => (owner === last.id ? fresh.id : owner)).sort(),
    );
    expect(layoutOf(first).assignments["default"]?.map((owners) => [...owners].sort())).toEqual(
      expected,
    );
  });

  test("removes a node that later returns: the node learns that, and stops", async () => {
    const { world, first, last } = await withData(4);
    world.kill(last);
    await world.until(() => first.cluster.liveness(last.id) === "down", 60_000, "down");
    expect(await order(world, first, { remove: [last.id] })).toMatchObject({ status: "ordered" });
    await world.until(() => layoutOf(first).removed.includes(last.id), 30_000, "removed");
    expect(layoutOf(first).assignments["default"]?.every((owners) => owners.length === 3)).toBe(
      true,
    );
    world.restart(last);
    await world.until(() => last.removed > 0, 20_000, "it has heard");
    expect(layoutOf(first).members).toHaveLength(3);
  });

  test("goes on after the loss of two of three owners only when the loss is accepted", async () => {
    const { world, first } = await withData(5);
    const gone = world.nodes.slice(3);
    for (const node of gone) world.kill(node);
    const isDown = () => gone.every(({ id }) => first.cluster.liveness(id) === "down");
    await world.until(isDown, 60_000, "both are known to be down");
    const remove = gone.map(({ id }) => id);
    const refused = await order(world, first, { remove });
    expect(refused).toMatchObject({ status: "invalid" });
    expect("reason" in refused && refused.reason).toMatch(
      /owners of \d+ shards are lost.*default\/\d/,
    );
    const accepted = { remove, acceptsLoss: true };
    const { warnings } = await planned(world, first, accepted);
    expect(warnings[0]).toMatch(/^\d+ shards have lost too many owners.* 0 of them begin empty$/);
    expect(await order(world, first, accepted)).toMatchObject({ status: "ordered" });
    await world.until(() => layoutOf(first).removed.length === 2, 120_000, "both are removed");
    expect(world.nodes.slice(0, 3).map(shardsOf)).toEqual([16, 16, 16]);
  });

  test("stops a rebalance: the round is aborted, the leaver stays, and nothing moves until the next order", async () => {
    const { world, first, last } = await withData(4);
    for (const node of world.nodes) node.work = { copied: 0 };
    await order(world, first, { leave: [last.id] });
    const phase = () => layoutOf(first).change?.round?.phase;
    await world.until(() => phase() === "copying", 20_000, "copying");
    expect((await world.settle(first.cluster.rebalancer.view())).state).toBe("copying");
    const shards = shardsOf(last);
    expect(await world.settle(last.cluster.rebalancer.abort())).toMatchObject({
      status: "ordered",
    });
    for (const node of world.nodes) node.work = {};
    await world.runFor(30_000);
    expect(shardsOf(last)).toBe(shards);
    expect(layoutOf(first).change?.leaving).toEqual([]);
    expect(await world.settle(first.cluster.rebalancer.abort())).toMatchObject({
      status: "unchanged",
    });
  });

  test("resumes a stopped rebalance, even at a voter that missed the stop", async () => {
    const { world, first, last } = await withData(4);
    const behind = world.nodes.find(
      (node) => node !== first && layoutOf(first).voters.includes(node.id),
    ) as TestNode;
    for (const node of world.nodes) node.work = { copied: 0 };
    await order(world, first, { leave: [last.id] });
    world.interfere = (from, to) => ([from, to].includes(behind.index) ? null : undefined);
    expect(await world.settle(first.cluster.rebalancer.abort())).toMatchObject({
      status: "ordered",
    });
    world.interfere = () => undefined;
    expect(layoutOf(behind).change?.isPaused).toBe(false);
    const again = await order(world, behind, { takeIn: true });
    expect(again).toMatchObject({ status: "ordered" });
    expect(layoutOf(first).change?.isPaused).toBe(false);
    const plan = behind.cluster.rebalancer.plan({ ...NO_ORDER, takeIn: true });
    expect(await world.settle(plan)).toMatchObject({ status: "unchanged" });
  });

  test("is told why an order is refused", async () => {
    const { world, first, last } = await withData(3);
    const reasonOf = async (what: Partial<RebalanceOrder>) => {
      const outcome = await order(world, first, what);
      return "reason" in outcome ? `${outcome.status}: ${outcome.reason}` : outcome.status;
    };
    expect(await reasonOf({ leave: [last.id] })).toContain("only 2 would be left");
    expect(await reasonOf({ remove: [last.id] })).toContain("is up: let it leave");
    expect(await reasonOf({ takeIn: true })).toContain("unchanged: ");
    const stranger = { replace: [{ node: last.id, by: "e".repeat(32) as typeof last.id }] };
    expect(await reasonOf(stranger)).toContain("start it with --join");
    world.kill(last);
    await world.until(() => first.cluster.liveness(last.id) === "down", 60_000, "down");
    expect(await reasonOf({ leave: [last.id] })).toContain("is down and cannot hand over");
  });

  test("applies a changed weight only by an order", async () => {
    const { world, first, last } = await withData(3);
    for (const node of world.nodes) node.config = { ...node.config, copies: 3 };
    // A storage node does not become a gateway this way.
    last.config = { ...last.config, zone: "b", role: "gateway" };
    world.restart(last);
    await world.runFor(60_000);
    expect(layoutOf(first).members.find(({ id }) => id === last.id)?.zone).toBe("a" as never);
    expect(await order(world, first, { takeIn: true })).toMatchObject({ status: "ordered" });
    expect(layoutOf(first).members.find(({ id }) => id === last.id)?.zone).toBe("b" as never);
    await world.until(() => isSettled(first), 20_000, "settled");
    expect(shardsOf(last)).toBe(16);
  });

  test("sees which nodes wait to join, and when they will", async () => {
    const { world, first } = await withData(3);
    const late = world.add();
    await world.runFor(10_000);
    const [newcomer] = (await world.settle(first.cluster.rebalancer.view())).newcomers;
    expect(newcomer).toMatchObject({ id: late.id, url: late.config.url });
    expect(newcomer?.takenInMs).toBeGreaterThan(15_000);
    expect(newcomer?.takenInMs).toBeLessThan(30_000);
    // It knows as well.
    const [line] = world.logged("waits-to-join");
    expect(line).toMatchObject({ node: late.index, level: "info" });
  });

  test("is warned of a disk that will be too small, and of two storage nodes", async () => {
    const { world, first } = await withData(1);
    first.bytes = 1_000_000_000;
    const late = world.add();
    late.freeBytes = 900_000_000;
    await world.runFor(5_000);
    const { warnings, waves: rounds } = await planned(world, first, { takeIn: true });
    // At 100 kB a second a rebalance round is as small as it can be.
    expect(rounds).toBe(16);
    expect(warnings[0]).toContain("gets about 1000 MB more, and its disk has 900 MB left");
    expect(warnings[1]).toContain("With two storage nodes");
  });

  test("goes on by force when most voters are gone for good, and one that lives after all follows", async () => {
    const { world, first } = await withData(3);
    const [, ...gone] = world.nodes as [TestNode, TestNode, TestNode];
    expect(await world.settle(first.cluster.rebalancer.force([]))).toMatchObject({
      status: "invalid",
    });
    for (const node of gone) world.kill(node);
    // It is isolated, so it suspects no peer. Orders depend on which nodes respond.
    await world.runFor(11_000);
    const lost = gone.map(({ id }) => id);
    const all = { remove: lost, acceptsFewerCopies: true, acceptsLoss: true };
    expect(await order(world, first, all)).toMatchObject({ status: "unavailable" });
    expect(await world.settle(first.cluster.rebalancer.force(lost))).toMatchObject({
      status: "ordered",
    });
    expect(layoutOf(first).voters).toEqual([first.id]);
    await world.until(() => layoutOf(first).removed.length === 2, 60_000, "both are removed");
    // This node reaches nobody, so it has not noticed that they are down. But an operator has said so.
    expect(first.cluster.members().map(({ id }) => id)).toEqual([first.id]);
    const [back] = gone;
    world.restart(back as TestNode);
    await world.until(() => (back?.removed ?? 0) > 0, 30_000, "it hears that it is removed");
  });

  test("forces a layout when the sole voter has lost its disk and no node can confirm its layout", async () => {
    const { world, first, last } = await withData(2);
    // It was told that newcomers may follow, and none did.
    last.meta.set("layout/succeeded", encode(layoutOf(last).version));
    world.restart(last);
    world.restart(first, true);
    await world.runFor(40_000);
    expect(first.cluster.layout()).toBeUndefined();
    expect(await world.settle(last.cluster.rebalancer.force([]))).toMatchObject({
      status: "ordered",
    });
    await world.until(() => !first.cluster.refusesWrites(), 60_000, "it serves again");
    expect(layoutOf(first).generation).toBe(1);
  });

  test("goes on by force when most voters are up and have lost their disks", async () => {
    const { world, first } = await withData(3);
    const [, ...empty] = world.nodes as [TestNode, TestNode, TestNode];
    for (const node of empty) world.restart(node, true);
    await world.runFor(30_000);
    expect(empty.map((node) => node.cluster.layout())).toEqual([undefined, undefined]);
    expect(await world.settle(first.cluster.rebalancer.force([]))).toMatchObject({
      status: "ordered",
    });
    const serve = () => empty.every((node) => !node.cluster.refusesWrites());
    await world.until(serve, 60_000, "both serve again");
    await world.until(() => layoutOf(first).voters.length === 3, 60_000, "both may vote again");
  });
});

describe("a repeated order", () => {
  test("to leave changes nothing, while the node is down and after it has left", async () => {
    const { world, first, last } = await withData(5);
    const leave = { leave: [last.id] };
    last.work = { holdsNothing: false };
    await order(world, first, leave);
    world.kill(last);
    await world.runFor(20_000);
    expect((await order(world, first, leave)).status).toBe("unchanged");
    last.work = {};
    world.restart(last);
    await world.until(() => layoutOf(first).members.length === 4, 120_000, "it has left");
    world.kill(first);
    world.restart(first);
    await world.runFor(5_000);
    expect(first.cluster.rebalancer.departed()).toMatchObject([
      { id: last.id, peerUrl: last.config.peerUrl },
    ]);
    const reason = `Node ${last.id} has already left the cluster`;
    for (const again of [leave, { remove: [last.id] }]) {
      expect(await order(world, first, again)).toEqual({ status: "unchanged", reason });
    }
    const other = world.nodes[3] as TestNode;
    const { members } = await planned(world, first, { leave: [last.id, other.id] });
    expect(members.filter(({ change }) => change === "leaves")).toMatchObject([{ id: other.id }]);
  });

  test("to remove changes nothing, even if the node has returned", async () => {
    const { world, first, last } = await withData(4);
    first.work = { copied: 0 };
    world.kill(last);
    await world.runFor(20_000);
    expect((await order(world, first, { remove: [last.id] })).status).toBe("ordered");
    world.restart(last);
    await world.runFor(5_000);
    expect(layoutOf(first).members).toHaveLength(4);
    expect((await order(world, first, { remove: [last.id] })).status).toBe("unchanged");
  });

  test("to replace changes nothing, but another successor is refused", async () => {
    const { world, first, last } = await withData(4);
    const late = world.add();
    await world.runFor(3_000);
    const replace = { replace: [{ node: last.id, by: late.id }] };
    await order(world, first, replace);
    await world.until(() => last.removed > 0, 120_000, "it has left");
    expect((await order(world, first, replace)).status).toBe("unchanged");
    const later = world.add();
    await world.runFor(3_000);
    const outcome = await order(world, first, { replace: [{ node: last.id, by: later.id }] });
    expect("reason" in outcome && outcome.reason).toContain("cannot take its place");
  });
});
