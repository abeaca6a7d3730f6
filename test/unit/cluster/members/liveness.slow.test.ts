import { describe, expect, test } from "bun:test";
import {
  LARGE_PROBE_BYTES,
  UNANSWERED_DOWN_MS,
} from "../../../../src/cluster/members/cluster-limits.ts";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { type ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";

const DEFAULT = parseNamespaceId(1);

function nodeAt(world: ClusterWorld, index: number): TestNode {
  const node = world.nodes[index];
  if (node === undefined) throw new Error(`no node ${index}`);
  return node;
}

async function steadyWorld(size: number): Promise<ClusterWorld> {
  const world = await formedWorld(size);
  await world.runFor(20_000);
  expect(world.logged("member-suspected")).toEqual([]);
  return world;
}

describe("failure detection", () => {
  test("a killed node is down for all others, and up again after its restart", async () => {
    const world = await steadyWorld(6);
    const dead = nodeAt(world, 4);
    const rest = world.nodes.filter((node) => node !== dead);
    world.kill(dead);
    await world.until(
      () => rest.every((node) => node.cluster.liveness(dead.id) === "down"),
      20_000,
      "down everywhere",
    );
    for (const node of rest) {
      for (const other of rest) expect(node.cluster.liveness(other.id)).toBe("up");
    }
    world.restart(dead);
    await world.until(
      () => world.nodes.every((node) => node.cluster.liveness(dead.id) === "up"),
      20_000,
      "up everywhere",
    );
    expect(nodeAt(world, 0).cluster.members()[0]?.incarnation).toBeDefined();
  });

  test("a stalled node suspects no peer when it resumes, and is not down for long", async () => {
    const world = await steadyWorld(6);
    const stalled = nodeAt(world, 2);
    stalled.clock.stall(30_000);
    await world.runFor(29_000);
    const before = world.logs.length;
    await world.runFor(20_000);
    const accusations = world.logs
      .slice(before)
      .filter((line) => line.node === 2 && line.event === "member-suspected");
    expect(accusations).toEqual([]);
    expect(
      world.logs.slice(before).some((l) => l.node === 2 && l.event === "process-stalled"),
    ).toBe(true);
    for (const node of world.nodes) expect(node.cluster.liveness(stalled.id)).toBe("up");
    for (const node of world.nodes) expect(stalled.cluster.liveness(node.id)).toBe("up");
  });

  // It served the namespace of the old id: puts were lost, and gets found nothing.
  test("a stalled node fetches missed decisions before it serves the next request", async () => {
    const world = await steadyWorld(3);
    const { cluster } = nodeAt(world, 0);
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    await world.runFor(1_000);
    const stalled = nodeAt(world, 2);
    const idAt = (node: TestNode) => node.cluster.layout()?.namespaceByName("shop")?.id;
    const before = idAt(stalled);
    expect(stalled.cluster.catchingUp()).toBeNull();
    world.interfere = (_from, to, kind, isResponse) =>
      kind === "gossip" || (to === 2 && !isResponse && kind !== "probe") ? null : undefined;
    stalled.clock.stall(15_000);
    const wakesMs = world.clock.monotonicMs() + 15_000;
    await world.settle(cluster.deleteNamespace("shop"));
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    await world.runFor(wakesMs - world.clock.monotonicMs() - 10);
    expect(idAt(stalled)).toBe(before);
    await world.settle(stalled.cluster.catchingUp() ?? Promise.resolve());
    expect(idAt(stalled)).toBe(idAt(nodeAt(world, 0)));
    expect(idAt(stalled)).not.toBe(before);
    expect(stalled.cluster.catchingUp()).toBeNull();
  });

  test("a node that stopped last fetches the decisions of those that stopped earlier before its first request", async () => {
    const world = await steadyWorld(3);
    const [first, second, last] = [nodeAt(world, 0), nodeAt(world, 1), nodeAt(world, 2)];
    const idAt = (node: TestNode) => node.cluster.layout()?.namespaceByName("shop")?.id;
    await world.settle(first.cluster.createNamespace("shop", { name: "default" }));
    await world.runFor(1_000);
    for (const node of [first, second, last]) {
      await world.settle(node.cluster.stop());
      world.kill(node);
    }
    for (const node of [first, second]) world.restart(node);
    await world.runFor(2_000);
    await world.settle(first.cluster.deleteNamespace("shop"));
    await world.settle(first.cluster.createNamespace("shop", { name: "default" }));
    // Both would bring it too, some time after the first request.
    world.interfere = (_from, _to, kind) =>
      kind === "gossip" || kind === "join" ? null : undefined;
    world.restart(last);
    await world.settle(last.cluster.catchingUp() ?? Promise.resolve());
    expect(idAt(last)).toBe(idAt(first));
  });

  test("an accusation received during a stall expires as soon as any other", async () => {
    const world = await steadyWorld(3);
    const [from, dead, stalled] = [nodeAt(world, 0), nodeAt(world, 1), nodeAt(world, 2)];
    stalled.clock.stall(60_000);
    world.kill(dead);
    await world.runFor(59_999);
    // Read before any timer runs, as from a socket's buffer.
    const accusation = [dead.id, 1_000, 0, 0];
    const gossip = [0, 1, new Uint8Array(16), [], [accusation], null, 0];
    const context = { from: from.id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
    await stalled.handlers.gossip?.(gossip, context);
    expect(stalled.cluster.liveness(dead.id)).toBe("suspect");
    await world.runFor(5_000);
    expect(stalled.cluster.liveness(dead.id)).toBe("down");
  });

  test("two nodes that stalled together do not vouch for each other", async () => {
    const world = await steadyWorld(5);
    const { cluster } = nodeAt(world, 0);
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    await world.runFor(1_000);
    const stalled = [3, 4].map((at) => nodeAt(world, at)) as [TestNode, TestNode];
    const idAt = (node: TestNode) => node.cluster.layout()?.namespaceByName("shop")?.id;
    const before = idAt(stalled[0]);
    // The two are near to each other.
    const isNear = (from: number, to: number): boolean => from + to === 7;
    world.interfere = (from, to, kind, isResponse) => {
      if (kind === "gossip" || (to > 2 && !isResponse && !isNear(from, to) && kind !== "probe")) {
        return null;
      }
      return isNear(from, to) ? 0 : 40;
    };
    for (const { clock } of stalled) clock.stall(15_000);
    const wakesMs = world.clock.monotonicMs() + 15_000;
    await world.settle(cluster.deleteNamespace("shop"));
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    await world.runFor(wakesMs - world.clock.monotonicMs() - 10);
    expect(idAt(stalled[0])).toBe(before);
    await world.settle(stalled[0].cluster.catchingUp() ?? Promise.resolve());
    expect(idAt(stalled[0])).toBe(idAt(nodeAt(world, 0)));
  });

  test("a stalled node fetches settings that their writer has stopped sending", async () => {
    const world = await steadyWorld(3);
    const { settings } = nodeAt(world, 0).cluster;
    const stalled = nodeAt(world, 2);
    world.interfere = (_from, to, kind, isResponse) =>
      kind === "gossip" || (to === 2 && !isResponse) ? null : undefined;
    stalled.clock.stall(15_000);
    const wakesMs = world.clock.monotonicMs() + 15_000;
    await world.settle(settings.set(DEFAULT, { ...settings.get(DEFAULT), strict: true }));
    await world.runFor(wakesMs - world.clock.monotonicMs() - 10);
    expect(stalled.cluster.settings.get(DEFAULT).strict).toBe(false);
    world.interfere = (_from, _to, kind) => (kind === "gossip" ? null : undefined);
    await world.settle(stalled.cluster.catchingUp() ?? Promise.resolve());
    expect(stalled.cluster.settings.get(DEFAULT).strict).toBe(true);
  });

  test("an isolated stalled node continues after a second and a half", async () => {
    const world = await steadyWorld(3);
    const stalled = nodeAt(world, 2);
    world.interfere = (from, to) => (from === 2 || to === 2 ? null : undefined);
    stalled.clock.stall(2_000);
    await world.runFor(2_000);
    const startMs = world.clock.monotonicMs();
    await world.settle(stalled.cluster.catchingUp() ?? Promise.resolve());
    expect(world.clock.monotonicMs() - startMs).toBe(1_500);
  });

  test("a stalled node sends no probes when it resumes: the stall does not count", async () => {
    const world = await steadyWorld(6);
    nodeAt(world, 2).clock.stall(6_000);
    await world.runFor(5_900);
    let asked = 0;
    world.interfere = (from, _to, kind, isResponse, bytes) => {
      // Large probes are routine, and accuse nobody.
      if (from === 2 && kind === "probe" && !isResponse && bytes < LARGE_PROBE_BYTES) asked++;
      return undefined;
    };
    await world.runFor(5_000);
    expect(asked).toBe(0);
  });

  test("a broken link between two nodes makes neither of them down: the others vouch", async () => {
    const world = await steadyWorld(6);
    const [a, b] = [0, 3];
    world.interfere = (from, to) =>
      (from === a && to === b) || (from === b && to === a) ? null : undefined;
    await world.runFor(60_000);
    expect(world.logged("member-suspected")).toEqual([]);
    expect(nodeAt(world, a).cluster.liveness(nodeAt(world, b).id)).toBe("up");
  });

  test("a member that only the witnesses reach is alive", async () => {
    const world = await steadyWorld(6);
    // No heartbeat reaches node 0 by gossip, and node 3 not at all: it must ask about everybody.
    world.interfere = (from, to, kind) => {
      if (from !== 0 && to !== 0) return undefined;
      return kind === "gossip" || from === 3 || to === 3 ? null : undefined;
    };
    await world.runFor(60_000);
    const said = world.logs.filter((line) => line.node === 0);
    expect(said.filter((line) => line.event === "member-suspected")).toEqual([]);
    expect(said.filter((line) => line.event === "nobody-answers-me")).toEqual([]);
  });

  test("an isolated node lowers its own health and suspects no peer", async () => {
    const world = await steadyWorld(6);
    const deaf = nodeAt(world, 1);
    world.interfere = (from, to) => (from === 1 || to === 1 ? null : undefined);
    await world.runFor(60_000);
    const said = world.logs.filter((line) => line.node === 1);
    // Once a minute for each of its five peers.
    expect(said.filter((line) => line.event === "nobody-answers-me")).toHaveLength(5);
    expect(said.filter((line) => line.event === "member-suspected")).toEqual([]);
    expect(nodeAt(world, 0).cluster.liveness(deaf.id)).toBe("down");
    world.interfere = () => undefined;
    await world.until(
      () => world.nodes.every((node) => node.cluster.liveness(deaf.id) === "up"),
      60_000,
      "heard again",
    );
  });

  test("an isolated node reports all its peers as down, although it may probe only half of them", async () => {
    const world = await steadyWorld(24);
    world.interfere = (from, to) => (from === 1 || to === 1 ? null : undefined);
    await world.runFor(UNANSWERED_DOWN_MS + 1_000);
    const members = nodeAt(world, 1).cluster.members();
    expect(members.filter(({ state }) => state === "down")).toHaveLength(23);
  });

  // 2 s to be overdue, 1 s for the probe and 6 s of suspicion. A probe that waited for the budget would add to that.
  test.each([1, 8])("%d of 24 nodes that go silent are down within 10.5 s", async (count) => {
    const world = await steadyWorld(24);
    const silent = world.nodes.slice(0, count);
    const rest = world.nodes.slice(count);
    world.interfere = (from, to) => (from < count || to < count ? null : undefined);
    const isDown = ({ id }: TestNode): boolean =>
      rest.every(({ cluster }) => cluster.liveness(id) === "down");
    await world.runFor(10_500);
    expect(silent.map(isDown)).toEqual(Array(count).fill(true));
  });

  // The survivor took it for a local fault, and reported three members up for ever.
  test("the survivor of two simultaneous deaths reports both as down, until they return", async () => {
    const world = await steadyWorld(3);
    const { cluster } = nodeAt(world, 0);
    const dead = world.nodes.slice(1);
    const down = () => cluster.members().filter(({ state }) => state === "down").length;
    for (const node of dead) world.kill(node);
    await world.runFor(10_000);
    expect(down()).toBe(0);
    await world.runFor(10_000);
    expect(down()).toBe(2);
    expect(dead.map(({ id }) => cluster.liveness(id))).toEqual(["up", "up"]);
    for (const node of dead) world.restart(node);
    await world.until(() => down() === 0, 20_000, "all up");
  });

  test("a node that stops gracefully is down for its peers at once", async () => {
    const world = await steadyWorld(4);
    const leaver = nodeAt(world, 3);
    await world.settle(leaver.cluster.stop());
    leaver.running = false;
    await world.runFor(1_500);
    for (const node of world.nodes.slice(0, 3)) {
      expect(node.cluster.liveness(leaver.id)).toBe("down");
    }
    expect(world.logged("member-suspected")).toEqual([]);
  });

  test("every peer knows of an announced stop before the node goes on to close its listener", async () => {
    const world = await steadyWorld(8);
    const [leaver, ...rest] = world.nodes as [TestNode, ...TestNode[]];
    const seen = () => rest.map((node) => node.cluster.liveness(leaver.id));
    const down = rest.map(() => "down" as const);
    expect(await world.settle(leaver.cluster.announceStop().then(seen))).toEqual(down);
    // It still gossips while it finishes its work.
    await world.runFor(3_000);
    expect(seen()).toEqual(down);
  });

  test("after a restart of all at once they find each other without a seed list", async () => {
    const world = await steadyWorld(3);
    for (const node of world.nodes) {
      node.config = { ...node.config, join: [] };
      world.kill(node);
    }
    await world.runFor(60_000);
    for (const node of world.nodes) world.restart(node);
    expect(world.nodes.every((node) => !node.cluster.refusesWrites())).toBe(true);
    await world.runFor(5_000);
    for (const a of world.nodes) {
      for (const b of world.nodes) expect(a.cluster.liveness(b.id)).toBe("up");
    }
  });

  // Regression: each half got a response from its own side and stopped asking the seeds.
  test("two halves that restart apart, all at new addresses, find each other by the seed list", async () => {
    const world = await formedWorld(4);
    await world.runFor(3_000);
    for (const node of world.nodes) world.kill(node);
    const join = world.nodes.map(({ index }) => `http://moved-${index}:7071`);
    world.interfere = (from, to) => (from < 2 === to < 2 ? undefined : null);
    for (const node of world.nodes) {
      node.config = { ...node.config, peerUrl: join[node.index] ?? "", join };
      world.restart(node);
    }
    await world.runFor(30_000);
    world.interfere = () => undefined;
    const isUp = ({ state }: { state: string }) => state === "up";
    await world.until(
      () => world.nodes.every(({ cluster }) => cluster.members().every(isUp)),
      30_000,
      "all are up for all",
    );
  });

  test("a member that comes back at another address is found at it", async () => {
    const world = await steadyWorld(3);
    const mover = nodeAt(world, 2);
    world.kill(mover);
    mover.config = { ...mover.config, peerUrl: "http://moved:7071" };
    world.restart(mover);
    await world.until(
      () => nodeAt(world, 1).cluster.addressOf(mover.id) === "http://moved:7071",
      10_000,
      "the new address is known",
    );
  });

  // A backup that was started to try it out took its node, and with it the cluster, out of service.
  test("a process started beside its live twin yields, whichever peer it contacts", async () => {
    const world = await steadyWorld(3);
    const original = nodeAt(world, 1);
    const before = original.cluster.members().map(({ incarnation }) => incarnation);
    original.incarnation = 65_000;
    for (const join of [[], [original.config.peerUrl], ["http://node-2:7071"]]) {
      const twin = world.clone({ ...original, config: { ...original.config, join } });
      await world.until(() => twin.cluster.layout() === undefined, 20_000, "the twin gave way");
      await world.runFor(20_000);
      expect(twin.cluster.refusesWrites()).toBe(true);
    }
    expect(world.logged("node-id-in-use").length).toBe(3);
    expect(world.logged("superseded-by-another-process")).toEqual([]);
    expect(original.cluster.refusesWrites()).toBe(false);
    expect(original.cluster.members().map(({ incarnation }) => incarnation)).toEqual(before);
  });

  test("two of a cluster that are started at the same time do not take each other for a twin", async () => {
    const world = await steadyWorld(3);
    for (const node of world.nodes) world.kill(node);
    for (const node of world.nodes) world.restart(node);
    const isBack = (node: TestNode) =>
      world.nodes.every((other) => node.cluster.liveness(other.id) === "up");
    await world.until(() => world.nodes.every(isBack), 5_000, "all are back");
    expect(world.logged("node-id-in-use")).toEqual([]);
  });

  test("a process that learns of a later, ended one with its id stops, and outranks it after a restart", async () => {
    const world = await steadyWorld(3);
    const original = nodeAt(world, 1);
    world.kill(original);
    original.incarnation = 65_000;
    const twin = world.clone(original);
    await world.until(
      () => nodeAt(world, 0).cluster.addressOf(original.id) === twin.config.peerUrl,
      20_000,
      "it took the place",
    );
    world.kill(twin);
    original.incarnation = 1;
    world.restart(original);
    await world.until(() => !original.running, 5_000, "it ended");
    expect(world.logged("database-is-a-copy").length).toBe(1);
    expect(original.replaced).toBe(1);
    world.restart(original);
    await world.until(() => !original.cluster.refusesWrites(), 20_000, "it serves");
    await world.runFor(20_000);
    expect(original.cluster.refusesWrites()).toBe(false);
    expect(nodeAt(world, 0).cluster.addressOf(original.id)).toBe(original.config.peerUrl);
    const created = await world.settle(
      original.cluster.createNamespace("shop", { name: "default" }),
    );
    expect(created.status).toBe("created");
  });

  // Regression: it neither served nor exited.
  test("a process that gossip tells of a later, ended one exits, and serves after a restart", async () => {
    const world = await steadyWorld(3);
    const original = nodeAt(world, 1);
    const twin = world.clone(original, false);
    world.interfere = (from, to) => (from === 1 || to === 1 ? null : undefined);
    await world.runFor(5_000);
    world.kill(twin);
    world.interfere = () => undefined;
    await world.until(() => !original.running, 20_000, "it ended");
    expect(world.logged("superseded-by-another-process").length).toBe(1);
    expect([world.logged("database-is-a-copy").length, original.replaced]).toEqual([1, 1]);
    world.restart(original);
    await world.until(() => !original.cluster.refusesWrites(), 20_000, "it serves");
  });

  test("a duplicate stays out of service if one peer has reached its successor, also once that stops", async () => {
    const world = await steadyWorld(3);
    const original = nodeAt(world, 1);
    const twin = world.clone(original, false);
    world.interfere = (from, to) => (from === 0 && to === twin.index ? null : undefined);
    await world.runFor(20_000);
    world.kill(twin);
    await world.runFor(20_000);
    expect([original.running, original.cluster.refusesWrites()]).toEqual([true, true]);
  });

  // Regression: its probe was taken for one from the old process to itself.
  test("of the only node, moved by a copy of its directory while the old process still runs, one process goes on", async () => {
    const world = await steadyWorld(1);
    const original = nodeAt(world, 0);
    original.config = { ...original.config, join: [original.config.peerUrl] };
    const twin = world.clone(original, false);
    await world.until(() => original.cluster.refusesWrites(), 20_000, "the old one gave way");
    expect(twin.cluster.refusesWrites()).toBe(false);
  });

  test("of two processes with one id exactly one continues, even if the later one skipped the check", async () => {
    const world = await steadyWorld(3);
    const original = nodeAt(world, 1);
    const twin = world.clone(original, false);
    // The copy's boot counter is one ahead of the original's: the original must give way.
    await world.until(() => original.cluster.layout() === undefined, 20_000, "one gave way");
    expect(original.cluster.refusesWrites()).toBe(true);
    expect(twin.cluster.refusesWrites()).toBe(false);
    expect(world.logged("superseded-by-another-process").length).toBe(1);
    await world.runFor(20_000);
    expect(twin.cluster.refusesWrites()).toBe(false);
    // The drill is over: the next start goes on by itself.
    world.kill(twin);
    world.restart(original);
    await world.until(() => !original.cluster.refusesWrites(), 20_000, "it serves again");
    await world.runFor(20_000);
    expect(original.cluster.refusesWrites()).toBe(false);
  });

  // Regression: each of the two voted, which made two majorities of three voters, and two layouts.
  test("a superseded process decides no layout beside its successor", async () => {
    const world = await steadyWorld(3);
    const original = nodeAt(world, 1);
    const twin = world.clone(original, false);
    await world.until(() => original.cluster.layout() === undefined, 20_000, "one gave way");
    const side = [original.index, 2];
    world.interfere = (from, to) => (side.includes(from) === side.includes(to) ? undefined : null);
    const create = (node: TestNode, name: string) =>
      world.settle(node.cluster.createNamespace(name, { name: "default" }));
    expect((await create(original, "old")).status).toBe("unavailable");
    expect(await world.settle(original.cluster.deleteNamespace("default"))).toHaveProperty(
      "unavailable",
    );
    expect((await create(twin, "new")).status).toBe("created");
    world.interfere = () => undefined;
    await world.runFor(20_000);
    const names = nodeAt(world, 2)
      .cluster.layout()
      ?.document.namespaces.map(({ name }) => name);
    expect(names).toEqual(["default", "new"]);
  });
});
