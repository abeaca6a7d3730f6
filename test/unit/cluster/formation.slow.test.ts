import { describe, expect, test } from "bun:test";
import { encodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import { DiskFullError } from "../../../src/env/disk.ts";
import { ClusterWorld, formedWorld } from "../../support/cluster-world.ts";

describe("formation", () => {
  // Regression: the stop failed half-way, leaving the store open and the lock held.
  test("a node stops gracefully on a full disk", async () => {
    const world = await formedWorld(3);
    const [node] = world.nodes;
    if (node === undefined) throw new Error("no node");
    node.meta.set = () => {
      throw new DiskFullError("full");
    };
    await world.settle(node.cluster.stop());
    expect(world.logged("address-book-not-saved")).toHaveLength(1);
  });

  // An exception in a rejection handler would end the process. A full disk or another build can cause one.
  test("a refusal with an unreadable or foreign layout is ignored", async () => {
    const world = new ClusterWorld();
    const { cluster } = world.add();
    const stranger = new ClusterWorld().add();
    const theirs = stranger.cluster.layout();
    cluster.adoptRefusal(new Uint8Array([0xc1]));
    cluster.adoptRefusal("no bytes");
    if (theirs !== undefined) {
      cluster.adoptRefusal(encodeLayout({ ...theirs.document, version: 2 }));
    }
    expect(cluster.layout()?.version).toBe(1);
  });

  test("a node without --join creates a cluster of its own and takes writes at once", async () => {
    const world = new ClusterWorld();
    const node = world.add();
    expect(node.clusterId).toBeDefined();
    expect(node.cluster.layout()?.document.formed).toBe(true);
    expect(node.cluster.refusesWrites()).toBe(false);
    await world.runFor(5_000);
    expect(node.cluster.layout()?.version).toBe(1);
  });

  test("a first node that listens before it creates a cluster does so if no member calls", async () => {
    const world = new ClusterWorld();
    const node = world.add({ listensBeforeCreating: true });
    expect(node.clusterId).toBeUndefined();
    await world.until(() => !node.cluster.refusesWrites(), 10_000, "it takes writes");
  });

  test.each([0, 1_000, 3_000, 60_000])(
    "a first node that returns without its disk after %d ms joins the members that call it",
    async (awayMs) => {
      for (let seed = 1; seed <= 5; seed++) {
        const world = await formedWorld(3, seed);
        await world.runFor(10_000);
        const [first = expect.unreachable()] = world.nodes;
        world.kill(first);
        await world.runFor(awayMs);
        const fresh = world.add({ ...first.config, listensBeforeCreating: true });
        await world.until(() => fresh.clusterId !== undefined, 30_000, "it is in a cluster");
        expect([seed, fresh.clusterId]).toEqual([seed, first.clusterId]);
      }
    },
  );

  test("six nodes form one cluster from one seed, and refuse writes until all six are in", async () => {
    const world = new ClusterWorld();
    for (let i = 0; i < 6; i++) world.add({ bootstrapExpect: 6 });
    expect(world.nodes.every((node) => node.cluster.refusesWrites())).toBe(true);
    await world.until(
      () => world.nodes.every((node) => !node.cluster.refusesWrites()),
      20_000,
      "all take writes",
    );
    const [first] = world.nodes;
    for (const { cluster } of world.nodes) {
      expect(cluster.clusterId()).toBe(first?.clusterId);
      expect(cluster.layout()?.document.members.length).toBe(6);
      expect(cluster.members().map((member) => member.state)).toEqual(Array(6).fill("up"));
      expect(new Set(cluster.members().map((member) => member.region)).size).toBe(3);
    }
  });

  test("joins that arrive together are admitted together", async () => {
    const world = await formedWorld(1);
    const before = world.nodes[0]?.cluster.layout()?.version ?? 0;
    for (let i = 0; i < 4; i++) {
      world.add();
      await world.runFor(400);
    }
    const first = world.nodes[0]?.cluster;
    await world.until(
      () => world.nodes.every((n) => n.cluster.layout()?.document.members.length === 5),
      20_000,
      "five members",
    );
    expect(first?.layout()?.version).toBe(before + 1);
    expect(first?.layout()?.document.voters.length).toBe(5);
  });

  test("a node with --join never creates a cluster, and joins when the seed at last appears", async () => {
    const world = new ClusterWorld();
    const early = world.add({ join: ["http://node-1:7071"] });
    await world.runFor(60_000);
    expect(early.clusterId).toBeUndefined();
    expect(early.cluster.layout()).toBeUndefined();
    world.add({ join: [], bootstrapExpect: 2 });
    await world.until(() => !early.cluster.refusesWrites(), 20_000, "the early one is in");
  });

  test("a seed that starts last is found at once among all the waiting nodes", async () => {
    const world = new ClusterWorld();
    const all = Array.from({ length: 6 }, (_, index) => `http://node-${index}:7071`);
    for (let i = 0; i < 5; i++) world.add({ join: all });
    await world.runFor(3_000);
    world.add({ join: [], bootstrapExpect: 6 });
    // One address a round, with pauses that double, took 14 s on a real machine.
    await world.until(
      () => world.nodes.every((node) => !node.cluster.refusesWrites()),
      2_500,
      "all take writes",
    );
  });

  test("an unresponsive address does not delay another's welcome", async () => {
    const world = new ClusterWorld();
    world.add({ bootstrapExpect: 2 });
    world.interfere = (_from, to) => (to === 1 ? null : undefined);
    world.add({ join: [] });
    const third = world.add({ join: ["http://node-1:7071", "http://node-0:7071"] });
    await world.until(() => third.clusterId !== undefined, 1_000, "welcome");
  });

  test("a node does not ask itself when it is in its own seed list", async () => {
    const world = new ClusterWorld();
    const all = ["http://node-0:7071/", "http://node-1:7071"];
    const second = world.add({ join: all });
    world.add({ join: [], bootstrapExpect: 2 });
    await world.until(() => !second.cluster.refusesWrites(), 20_000, "in");
    expect(world.logged("join-unanswered").every((l) => l.fields["url"] !== all[0])).toBe(true);
  });

  test("a dead address in the list does not keep a node from asking the next", async () => {
    const world = new ClusterWorld();
    world.add({ bootstrapExpect: 2 });
    const second = world.add({ join: ["http://nobody:7071", "http://node-0:7071"] });
    await world.until(() => !second.cluster.refusesWrites(), 20_000, "in");
  });

  test("a node that is not admitted logs the addresses that it asked", async () => {
    const world = new ClusterWorld();
    world.add({ join: ["http://nobody:7071", "http://no-one:7071"] });
    await world.runFor(4_000);
    expect(world.logged("not-joined")).toEqual([]);
    await world.runFor(4_000);
    const [line, ...more] = world.logged("not-joined");
    expect(line?.level).toBe("error");
    for (const name of ["nobody", "no-one"]) {
      expect(line?.fields["addresses"]).toContain(`http://${name}:7071 (unreachable)`);
    }
    expect(more).toEqual([]);
  });

  test("a founder without --founders is named, and its cluster is joined all the same", async () => {
    const world = new ClusterWorld();
    const founders = ["http://node-0:7071", "http://node-1:7071"];
    const first = world.add({ join: [], founders });
    const other = world.add({ join: ["http://node-2:7071"] });
    await world.runFor(2_000);
    expect(first.cluster.trouble()).toContain(`${founders[1]} was started without --founders`);
    world.add({ join: [] });
    await world.until(() => !first.cluster.refusesWrites(), 20_000, "it has joined");
    expect([first.clusterId, first.cluster.trouble()]).toEqual([other.clusterId, null]);
  });

  test("a member that finds no peer continues, and warns", async () => {
    const world = await formedWorld(2);
    const [first, second] = world.nodes;
    if (first === undefined || second === undefined) throw new Error("no node");
    for (const node of [first, second]) world.kill(node);
    world.restart(second);
    await world.runFor(10_000);
    expect(world.logged("no-peer-found")[0]?.level).toBe("warn");
    expect(world.logged("no-peer-found")[0]?.fields["addresses"]).toContain(first.config.peerUrl);
    expect(second.cluster.trouble()).toBeNull();
    expect(second.cluster.refusesWrites()).toBe(false);
    world.restart(first);
    await world.runFor(60_000);
    expect(world.logged("no-peer-found").length).toBe(1);
  });

  test("the freeze finds a row that gossip has not reported yet", async () => {
    const world = await formedWorld(3);
    const late = world.add();
    await world.until(() => late.clusterId !== undefined, 20_000, "it was welcomed");
    const [, , holder] = world.nodes;
    if (holder === undefined) throw new Error("no node");
    // The put is new and the heartbeat is held back, so only the node itself knows.
    holder.keys = 1;
    world.interfere = (from, _to, kind) => (from === 2 && kind === "gossip" ? null : undefined);
    await world.until(() => world.logged("freeze-refused").length > 0, 20_000, "the refusal");
    expect(world.logged("freeze-refused")[0]?.fields["code"]).toBe("not_empty");
    await world.runFor(10_000);
    expect(late.cluster.refusesWrites()).toBe(true);
    expect(holder.cluster.layout()?.document.members.length).toBe(3);
    expect(world.nodes.slice(0, 3).every((node) => !node.cluster.refusesWrites())).toBe(true);
  });

  test("a put between the dry run and the freeze stops the change, and frozen members resume", async () => {
    const world = await formedWorld(3);
    world.add();
    let freezes = 0;
    world.interfere = (_from, to, kind, isResponse) => {
      if (kind === "freeze" && to === 2 && !isResponse && ++freezes === 2) {
        for (const node of world.nodes.slice(2, 3)) node.keys = 1;
      }
      return undefined;
    };
    await world.until(() => freezes === 2, 20_000, "the freeze");
    await world.runFor(5_000);
    for (const { cluster } of world.nodes.slice(0, 3)) {
      expect(cluster.layout()?.document.members.length).toBe(3);
      expect(cluster.refusesWrites()).toBe(false);
    }
  });

  test("a gateway joins a cluster that holds data: it owns nothing", async () => {
    const world = await formedWorld(3);
    for (const node of world.nodes) node.keys = 5;
    const gateway = world.add({ role: "gateway" });
    await world.until(() => !gateway.cluster.refusesWrites(), 20_000, "the gateway is in");
    expect(gateway.cluster.layout()?.document.voters).not.toContain(gateway.id);
  });

  test("frozen members whose proposer died end the version themselves and take writes again", async () => {
    const world = await formedWorld(3);
    world.add();
    // The proposer (the first voter) dies after the freeze, before it sends any accept.
    let frozen = 0;
    world.interfere = (_from, _to, kind) => {
      if (kind === "freeze") frozen++;
      return kind === "prepare" && frozen > 0 ? null : undefined;
    };
    const rest = world.nodes.slice(1, 3);
    await world.until(() => rest.every((n) => n.cluster.refusesWrites()), 20_000, "both frozen");
    const [proposer] = world.nodes;
    if (proposer === undefined) throw new Error("no node");
    const version = proposer.cluster.layout()?.version ?? 0;
    world.kill(proposer);
    world.interfere = () => undefined;
    // Not unfrozen by a restart either.
    for (const node of rest) {
      world.restart(node);
      expect(node.cluster.refusesWrites()).toBe(true);
    }
    await world.until(() => rest.every((n) => !n.cluster.refusesWrites()), 40_000, "unfrozen");
    expect(rest[0]?.cluster.layout()?.version).toBeGreaterThan(version);
  });

  test("one seed gives one trace", async () => {
    const digest = async (seed: number): Promise<string> => {
      const world = await formedWorld(6, seed);
      await world.runFor(20_000);
      return world.trace.digest("hex");
    };
    const first = await digest(7);
    expect(await digest(7)).toBe(first);
    expect(await digest(8)).not.toBe(first);
  });
});
