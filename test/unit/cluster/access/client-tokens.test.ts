import { describe, expect, test } from "bun:test";
import type { Openness } from "../../../../src/cluster/access/client-access.ts";
import { encodeContent } from "../../../../src/cluster/access/token-row.ts";
import { TOKENS_MAX } from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";

const GRANTS = [{ allow: ["read"], namespace: "*", prefix: "" }] as const;

function nodeAt(world: ClusterWorld, index: number): TestNode {
  const node = world.nodes[index];
  if (node === undefined) throw new Error(`no node ${index}`);
  return node;
}

function idOf(number: number): string {
  return number.toString(16).padStart(16, "0");
}

async function create(world: ClusterWorld, index: number, id = idOf(1)) {
  const token = { id, digest: new Uint8Array(32).fill(7), name: "shop", expiresAtMs: 0 };
  return await world.settle(
    nodeAt(world, index).cluster.access.create({ ...token, grants: GRANTS }),
  );
}

function openness(world: ClusterWorld): Openness[] {
  return world.nodes.map((node) => node.cluster.access.openness());
}

/** One character per node: `+` accepts the token, `-` knows it as revoked, `?` does not know it. */
function known(world: ClusterWorld, id = idOf(1)): string {
  const signs = world.nodes.map((node) => {
    const token = node.cluster.access.find(id);
    if (token === undefined) return "?";
    return token.isRevoked ? "-" : "+";
  });
  return signs.join("");
}

describe("access tokens", () => {
  test("the first one is on all nodes when create returns, and closes the cluster permanently", async () => {
    const world = await formedWorld(3);
    expect(openness(world)).toEqual(["open", "open", "open"]);
    expect(await create(world, 1)).toMatchObject({ away: [] });
    expect([known(world), openness(world)]).toEqual(["+++", ["closed", "closed", "closed"]]);
    await world.settle(nodeAt(world, 2).cluster.access.revoke(idOf(1)) ?? Promise.resolve());
    for (const node of world.nodes) world.restart(node);
    await world.runFor(5_000);
    expect([known(world), openness(world)]).toEqual(["---", ["closed", "closed", "closed"]]);
    expect(nodeAt(world, 0).cluster.access.find(idOf(1))?.grants).toEqual(GRANTS);
  });

  test("a member that was down is reported, and gets the token by gossip", async () => {
    const world = await formedWorld(3);
    world.interfere = (from, to) => (from === 2 || to === 2 ? null : undefined);
    expect(await create(world, 0)).toMatchObject({ away: [nodeAt(world, 2).id] });
    expect(known(world)).toBe("++?");
    world.interfere = () => undefined;
    await world.runFor(3_000);
    expect([known(world), openness(world)[2]]).toEqual(["+++", "closed"]);
  });

  test("a revocation wins over the token, in either order of arrival", async () => {
    const world = await formedWorld(3);
    await create(world, 0);
    world.interfere = (from, to) => (from === 2 || to === 2 ? null : undefined);
    const revoked = await world.settle(nodeAt(world, 0).cluster.access.revoke(idOf(1)));
    expect(revoked).toMatchObject({ isCertain: true, away: [nodeAt(world, 2).id] });
    // The third node has only the token, not the revocation.
    await create(world, 2, idOf(2));
    world.interfere = () => undefined;
    await world.runFor(3_000);
    expect([known(world), known(world, idOf(2))]).toEqual(["---", "+++"]);
  });

  test("a revocation without a majority of the voters is not reported as certain", async () => {
    const world = await formedWorld(3);
    await create(world, 0);
    world.interfere = (from, to) => (from === 0 || to === 0 ? null : undefined);
    const revoked = await world.settle(nodeAt(world, 0).cluster.access.revoke(idOf(1)));
    expect(revoked?.isCertain).toBe(false);
    expect(known(world)).toBe("-++");
  });

  test("a node that was paused or down learns of a revocation before it serves", async () => {
    const world = await formedWorld(3);
    await create(world, 0);
    const [, frozen, dead] = [0, 1, 2].map((index) => nodeAt(world, index)) as [
      TestNode,
      TestNode,
      TestNode,
    ];
    world.kill(dead);
    world.interfere = (from, to) => (from === 1 || to === 1 ? null : undefined);
    void nodeAt(world, 0).cluster.access.revoke(idOf(1));
    await world.runFor(1_000);
    expect(known(world)).toBe("-++");
    world.interfere = () => undefined;
    world.restart(dead);
    world.restart(frozen);
    for (const { cluster } of [dead, frozen]) {
      expect([cluster.catchingUp() === null, cluster.isBehind]).toEqual([false, true]);
    }
    for (const { cluster } of [dead, frozen]) {
      await world.until(() => !cluster.isBehind, 2_000, "the node has caught up");
      expect(cluster.access.find(idOf(1))?.isRevoked).toBe(true);
    }
  });

  test("a node with slow peers stays behind, and an isolated one continues", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 0);
    // Until it has stored where the others are.
    await world.runFor(2_000);
    world.interfere = (from, to) => (from === 0 || to === 0 ? 1_000 : undefined);
    world.restart(node);
    await world.settle(node.cluster.catchingUp() ?? Promise.resolve());
    expect(node.cluster.isBehind).toBe(true);
    world.kill(nodeAt(world, 1));
    world.kill(nodeAt(world, 2));
    world.interfere = () => undefined;
    world.restart(node);
    void node.cluster.catchingUp();
    expect(node.cluster.isBehind).toBe(true);
    await world.until(() => !node.cluster.isBehind, 1_000, "the node goes on alone");
    expect(node.cluster.access.openness()).toBe("open");
  });

  test("a node with an outdated database learns of a revocation before it acts on a layout", async () => {
    const world = await formedWorld(3);
    await create(world, 0);
    await world.runFor(2_000);
    const node = nodeAt(world, 1);
    const backup = new Map(node.meta.values);
    world.kill(node);
    await world.settle(nodeAt(world, 0).cluster.access.revoke(idOf(1)));
    node.meta.values.clear();
    // As a restore leaves it: the database may have forgotten promises.
    for (const [name, value] of backup) if (name !== "cluster/id") node.meta.set(name, value);
    world.restart(node);
    expect(node.cluster.access.find(idOf(1))?.isRevoked).toBe(false);
    await world.until(() => node.cluster.layout() !== undefined, 20_000, "the node recovers");
    expect(node.cluster.access.find(idOf(1))?.isRevoked).toBe(true);
  });

  test("a joiner adopts the members' state instead of its own", async () => {
    const world = await formedWorld(1);
    await create(world, 0);
    const joiner = world.add({ role: "gateway" });
    // In no cluster it has nothing to protect.
    expect(joiner.cluster.access.openness()).toBe("open");
    await world.until(() => joiner.cluster.layout() !== undefined, 10_000, "the node joins");
    expect(joiner.cluster.access.openness()).not.toBe("open");
    await world.runFor(2_000);
    expect([known(world), joiner.cluster.access.openness()]).toEqual(["++", "closed"]);
  });

  test("a cluster that was created beyond loopback is closed, also for a member on loopback", async () => {
    const world = new ClusterWorld();
    world.add({ loopbackOnly: false });
    const joiner = world.add({ role: "gateway" });
    await world.runFor(10_000);
    expect([joiner.cluster.layout() === undefined, openness(world)]).toEqual([
      false,
      ["closed", "closed"],
    ]);
  });

  test("data of 0.1.0 opens with an open cluster, and a lost database with none", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 0);
    world.interfere = (from, to) => (from === 0 || to === 0 ? null : undefined);
    node.meta.delete("access/openness");
    world.restart(node);
    expect(node.cluster.access.openness()).toBe("open");
    world.restart(node, true);
    expect(node.cluster.access.openness()).toBe("unknown");
    world.interfere = () => undefined;
    await world.runFor(3_000);
    expect(node.cluster.access.openness()).toBe("open");
  });

  test("a full disk rejects a token atomically and does not prevent a start", async () => {
    const world = await formedWorld(1);
    const node = nodeAt(world, 0);
    const { setAll } = node.meta;
    node.meta.setAll = () => {
      throw new DiskFullError("no room");
    };
    const failed = create(world, 0).catch((error: unknown) => error);
    expect(await failed).toBeInstanceOf(DiskFullError);
    expect([known(world), openness(world)]).toEqual(["?", ["open"]]);
    node.meta.delete("access/openness");
    world.restart(node);
    expect(node.cluster.access.openness()).toBe("open");
    node.meta.setAll = setAll;
  });

  test("a long-expired one makes room on all members", async () => {
    const world = await formedWorld(2);
    const content = { digest: new Uint8Array(32), name: "", grants: GRANTS };
    const body = encodeContent({ ...content, createdAtMs: 0, expiresAtMs: 1 });
    const rows = Array.from({ length: TOKENS_MAX }, (_, i) => ({
      id: idOf(i),
      isRevoked: false,
      body,
    }));
    await world.settle(nodeAt(world, 0).cluster.access.load(rows));
    await world.runFor(3_000);
    await create(world, 1, idOf(TOKENS_MAX));
    expect([0, 1, TOKENS_MAX].map((i) => known(world, idOf(i)))).toEqual(["??", "++", "++"]);
  });

  test("their number is limited", async () => {
    const world = await formedWorld(1);
    const { access } = nodeAt(world, 0).cluster;
    const digest = new Uint8Array(32);
    for (let number = 0; number < TOKENS_MAX; number++) {
      void access.create({ id: idOf(number), digest, name: "", expiresAtMs: 0, grants: GRANTS });
    }
    expect(await create(world, 0, idOf(TOKENS_MAX))).toBe("full");
    await world.settle(access.revoke(idOf(0)));
    expect(await create(world, 0, idOf(TOKENS_MAX))).toMatchObject({ away: [] });
    expect(await create(world, 0, idOf(TOKENS_MAX + 1))).toBe("full");
  });
});
