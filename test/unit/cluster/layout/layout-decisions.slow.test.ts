import { describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { encode } from "@msgpack/msgpack";
import { encodeLayout, layoutHash } from "../../../../src/cluster/layout/layout-codec.ts";
import { BELONGS, REUNITING_META } from "../../../../src/cluster/layout/layout-store.ts";
import { ADDRESS_BOOK } from "../../../../src/cluster/members/address-book.ts";
import { PeerError, type WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import {
  ClusterWorld,
  formedWorld,
  MemoryMeta,
  type TestNode,
} from "../../../support/cluster-world.ts";
import { withNamespace } from "../../../support/layout-at-once.ts";

function nodeAt(world: ClusterWorld, index: number): TestNode {
  const node = world.nodes[index];
  if (node === undefined) throw new Error(`no node ${index}`);
  return node;
}

/** Every document any node ever adopted, by version: two for one version are a fork. */
function forks(world: ClusterWorld, seen: Map<number, string>): string[] {
  const found: string[] = [];
  for (const { cluster } of world.nodes) {
    const document = cluster.layout()?.document;
    if (document === undefined) continue;
    const hex = encodeLayout(document).join();
    const before = seen.get(document.version);
    if (before !== undefined && before !== hex) found.push(`fork at ${document.version}`);
    seen.set(document.version, hex);
  }
  return found;
}

/** A handler's result, as a peer would receive it. */
async function ask(
  node: TestNode,
  kind: "prepare" | "accept" | "layout" | "freeze" | "propose",
  fields: WireFields,
  from: NodeId,
): Promise<WireFields | string> {
  try {
    const handler = node.handlers[kind];
    if (handler === undefined) throw new Error("no handler");
    return await handler(fields, {
      from,
      timeoutMs: 1_000,
      diesMs: Number.POSITIVE_INFINITY,
    });
  } catch (error) {
    if (error instanceof PeerError) return error.code;
    throw error;
  }
}

/** A proposal for the version after the node's present one, with a namespace of the given name more. */
function proposal(node: TestNode, name: string): { question: WireFields; value: Uint8Array } {
  const document = node.cluster.layout()?.document;
  if (document === undefined) throw new Error("no layout");
  const sha256 = (bytes: Uint8Array): Uint8Array => {
    return new Uint8Array(createHash("sha256").update(bytes).digest());
  };
  const hash = layoutHash({ sha256 } as never, encodeLayout(document));
  const next = withNamespace(document, name, { name: "default" }, hash);
  if (next.status !== "next") throw new Error(next.status);
  const question = [document.version + 1, document.generation, hash];
  return { question, value: encodeLayout(next.document) };
}

describe("layout decisions", () => {
  test("two nodes that create two namespaces at once get two, everywhere the same", async () => {
    const world = await formedWorld(5);
    const both = Promise.all([
      nodeAt(world, 1).cluster.createNamespace("shop", { name: "default" }),
      nodeAt(world, 3).cluster.createNamespace("blog", { n: 2 }),
    ]);
    const outcomes = await world.settle(both);
    expect(outcomes.map((outcome) => outcome.status)).toEqual(["created", "created"]);
    await world.runFor(3_000);
    const ids = new Set<number>();
    for (const { cluster } of world.nodes) {
      const layout = cluster.layout();
      ids.add(layout?.namespaceByName("shop")?.id ?? 0);
      ids.add(layout?.namespaceByName("blog")?.id ?? 0);
      expect(layout?.replicationFactor(layout.namespaceByName("blog")?.policy ?? "")).toBe(2);
    }
    expect([...ids].sort()).toEqual([2, 3]);
  });

  test("one name with two policies at once is one namespace and one conflict", async () => {
    const world = await formedWorld(5);
    const both = Promise.all([
      nodeAt(world, 0).cluster.createNamespace("shop", { n: 1 }),
      nodeAt(world, 4).cluster.createNamespace("shop", { n: 2 }),
    ]);
    const statuses = (await world.settle(both)).map((outcome) => outcome.status);
    expect(statuses.sort()).toEqual(["conflict", "created"]);
  });

  test("a namespace deleted and created again has another id", async () => {
    const world = await formedWorld(3);
    const { cluster } = nodeAt(world, 2);
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    expect(cluster.layout()?.namespaceByName("shop")?.id as number).toBe(2);
    expect(await world.settle(cluster.createNamespace("shop", { name: "default" }))).toEqual({
      status: "exists",
    });
    expect(await world.settle(cluster.deleteNamespace("shop"))).toBe("deleted");
    expect(await world.settle(cluster.deleteNamespace("shop"))).toBe("not-found");
    expect(await world.settle(cluster.deleteNamespace("default"))).toBe("is-default");
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    expect(cluster.layout()?.namespaceByName("shop")?.id as number).toBe(3);
  });

  // Regression: the first voter was cut off, another one responded, and the first acted later.
  test("a delete or create queued at a voter does nothing after another voter has responded", async () => {
    for (const act of ["delete", "create"]) {
      const world = await formedWorld(4);
      await world.runFor(3_000);
      const voters = nodeAt(world, 0).cluster.layout()?.document.voters ?? [];
      const outsider = world.nodes.find((node) => !voters.includes(node.id));
      const [first, second] = world.nodes.filter((node) => voters.includes(node.id));
      if (outsider === undefined || first === undefined || second === undefined) throw new Error();
      const create = (at: TestNode) => at.cluster.createNamespace("shop", { name: "default" });
      if (act === "delete") await world.settle(create(second));
      await world.runFor(1_000);
      world.interfere = (from, to) => {
        const isAsker = from === outsider.index || to === outsider.index;
        return !isAsker && (from === first.index || to === first.index) ? null : undefined;
      };
      // What comes next at that voter waits for this one.
      void first.cluster.createNamespace("other", { name: "default" });
      await world.runFor(500);
      if (act === "delete") {
        expect(await world.settle(outsider.cluster.deleteNamespace("shop"))).toBe("deleted");
        expect(await world.settle(create(second))).toEqual({ status: "created" });
      } else {
        expect(await world.settle(create(outsider))).toEqual({ status: "created" });
        expect(await world.settle(second.cluster.deleteNamespace("shop"))).toBe("deleted");
      }
      world.interfere = () => undefined;
      await world.runFor(15_000);
      const names = second.cluster.layout()?.document.namespaces.map(({ name }) => name);
      expect(names?.includes("shop")).toBe(act === "delete");
    }
  });

  test("a delete applies to the namespace that had the name at the time of the request", async () => {
    const world = await formedWorld(3);
    const { cluster, id } = nodeAt(world, 0);
    const idNow = () => cluster.layout()?.document.namespaces.find((n) => n.name === "shop")?.id;
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    const before = idNow() ?? 0;
    await world.settle(cluster.deleteNamespace("shop"));
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    const late = ask(nodeAt(world, 0), "propose", [1, "shop", before], id);
    const notFound = 5;
    expect((await world.settle(late))[0]).toBe(notFound as never);
    expect(idNow()).toBeGreaterThan(before);
  });

  test("a node that is no voter has its namespace decided by one", async () => {
    const world = await formedWorld(6);
    const voters: readonly NodeId[] = nodeAt(world, 0).cluster.layout()?.document.voters ?? [];
    const outsider = world.nodes.find((node) => !voters.includes(node.id));
    if (outsider === undefined) throw new Error("all are electors");
    const created = outsider.cluster.createNamespace("shop", { name: "default" });
    expect((await world.settle(created)).status).toBe("created");
    expect(outsider.cluster.layout()?.namespaceByName("shop")).toBeDefined();
  });

  test("without a majority of voters nothing is decided, and the response says so", async () => {
    const world = await formedWorld(3);
    world.kill(nodeAt(world, 1));
    world.kill(nodeAt(world, 2));
    const created = nodeAt(world, 0).cluster.createNamespace("shop", { name: "default" });
    expect((await world.settle(created, 60_000)).status).toBe("unavailable");
  });

  test("duelling proposers on a bad network never fork, and all that was created is there", async () => {
    for (let seed = 1; seed <= 8; seed++) {
      const world = await formedWorld(5, seed);
      let dice = seed;
      const roll = (): number => {
        dice = (Math.imul(dice, 1_103_515_245) + 12_345) >>> 0;
        return (dice >>> 16) % 100;
      };
      world.interfere = () => (roll() < 20 ? null : roll() * 3);
      const outcomes = Promise.all(
        world.nodes.map((node, i) => node.cluster.createNamespace(`ns-${i}`, { n: 1 + (i % 3) })),
      );
      const seen = new Map<number, string>();
      for (let i = 0; i < 100; i++) {
        await world.runFor(100);
        expect(forks(world, seen)).toEqual([]);
      }
      world.interfere = () => undefined;
      const results = await world.settle(outcomes, 60_000);
      await world.runFor(20_000);
      expect(forks(world, seen)).toEqual([]);
      const versions = new Set(world.nodes.map((node) => node.cluster.layout()?.version));
      expect(versions.size).toBe(1);
      results.forEach((result, i) => {
        if (result.status !== "created") return;
        expect(nodeAt(world, 0).cluster.layout()?.namespaceByName(`ns-${i}`)).toBeDefined();
      });
    }
  });

  test("an acceptor keeps its promise and its acceptance across a restart", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 1);
    const from = nodeAt(world, 2).id;
    const { question, value } = proposal(node, "shop");
    const low = [1, from, 5];
    const high = [9, from, 5];
    expect(await ask(node, "prepare", [...question, high], from)).toEqual([null, null]);
    world.restart(node);
    expect(await ask(node, "prepare", [...question, low], from)).toBe("promised");
    expect(await ask(node, "accept", [...question, low, value], from)).toBe("promised");
    expect(await ask(node, "accept", [...question, high, value], from)).toEqual([]);
    world.restart(node);
    const higher = [10, from, 5];
    expect(await ask(node, "prepare", [...question, higher], from)).toEqual([high, value]);
  });

  test("all adopt a chosen value whose proposer died before announcing it", async () => {
    const world = await formedWorld(3);
    const from = nodeAt(world, 0).id;
    const { question, value } = proposal(nodeAt(world, 1), "shop");
    for (const node of world.nodes.slice(1)) {
      expect(await ask(node, "accept", [...question, [1, from, 5], value], from)).toEqual([]);
    }
    await world.until(
      () => world.nodes.every((n) => n.cluster.layout()?.namespaceByName("shop") !== undefined),
      30_000,
      "driven on",
    );
  });

  test("a voter refuses an illegal successor from any proposer", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 1);
    const from = nodeAt(world, 2).id;
    const { question, value } = proposal(node, "shop");
    const ballot = [1, from, 5];
    const [version, generation, hash] = question;
    const broken = value.slice();
    broken[broken.length - 1] = 0x7f;
    expect(await ask(node, "accept", [...question, ballot, broken], from)).toBe("bad_message");
    expect(await ask(node, "prepare", [version ?? 0, generation ?? 0, "ab", ballot], from)).toBe(
      "fork",
    );
    expect(await ask(node, "prepare", [99, generation ?? 0, hash ?? "", ballot], from)).toBe(
      "behind",
    );
    expect(await ask(node, "prepare", [2, generation ?? 0, hash ?? "", ballot], from)).toBe(
      "stale_layout",
    );
    expect(await ask(node, "prepare", ["2", 0, "", ballot], from)).toBe("bad_message");
  });
});

// Regression: a machine rolled back to a snapshot could vote before its peers had reported the rollback.
test("a node that may have been rolled back does not vote yet, but reports what was decided", async () => {
  const world = await formedWorld(3);
  const node = nodeAt(world, 1);
  const from = nodeAt(world, 2).id;
  const { question, value } = proposal(node, "shop");
  node.mayVote = false;
  expect(await ask(node, "prepare", [...question, [1, from, 5]], from)).toBe("not_ready");
  expect(await ask(node, "accept", [...question, [1, from, 5], value], from)).toBe("not_ready");
  expect(await ask(node, "layout", [0, 1, 0], from)).toBeInstanceOf(Array);
  node.mayVote = true;
  expect(await ask(node, "accept", [...question, [1, from, 5], value], from)).toEqual([]);
});

describe("a lost database", () => {
  test("executes nothing until a majority of voters confirms the newest document", async () => {
    const world = await formedWorld(3);
    const lost = nodeAt(world, 1);
    world.interfere = (from, _to, kind) => (from === 2 && kind === "layout" ? null : undefined);
    world.restart(lost, true);
    await world.runFor(10_000);
    expect(lost.cluster.layout()).toBeUndefined();
    expect(lost.cluster.refusesWrites()).toBe(true);
    const document = nodeAt(world, 0).cluster.layout()?.document;
    expect(await ask(lost, "layout", [0, 1, 1], nodeAt(world, 0).id)).toBe("not_ready");
    expect(await ask(lost, "freeze", [document?.version ?? 0, true], lost.id)).toBe("not_ready");
    world.interfere = () => undefined;
    await world.until(() => !lost.cluster.refusesWrites(), 30_000, "recovered");
    // It abstains from one version, which is ended at once by a document that changes nothing.
    const next = (document?.version ?? 0) + 1;
    await world.until(() => lost.cluster.layout()?.version === next, 30_000, "next version");
    expect(lost.cluster.layout()?.document.members).toEqual(document?.members as never);
  });

  test("never votes in a decision that it may have forgotten", async () => {
    const world = await formedWorld(3);
    const lost = nodeAt(world, 1);
    const from = nodeAt(world, 2).id;
    const { question, value } = proposal(lost, "shop");
    expect(await ask(lost, "accept", [...question, [1, from, 5], value], from)).toEqual([]);
    const version = lost.cluster.layout()?.version;
    // Its no-op cannot be decided meanwhile: the others' votes are held back.
    world.interfere = (_f, _t, kind) => (kind === "prepare" ? null : undefined);
    world.restart(lost, true);
    await world.until(() => lost.cluster.layout() !== undefined, 30_000, "found the document");
    expect(lost.cluster.layout()?.version).toBe(version as never);
    expect(await ask(lost, "prepare", [...question, [5, from, 5]], from)).toBe("abstains");
    world.restart(lost);
    expect(await ask(lost, "prepare", [...question, [5, from, 5]], from)).toBe("abstains");
  });

  test("accepts writes at once if a witness vowed not to freeze under that version", async () => {
    const world = await formedWorld(3);
    const lost = nodeAt(world, 1);
    const version = lost.cluster.layout()?.version ?? 0;
    world.interfere = (_f, _t, kind) => (kind === "prepare" ? null : undefined);
    world.restart(lost, true);
    await world.until(() => !lost.cluster.refusesWrites(), 30_000, "recovered");
    expect(lost.cluster.layout()?.version).toBe(version as never);
    world.restart(nodeAt(world, 0));
    for (const node of [0, 1, 2].map((index) => nodeAt(world, index))) {
      expect(await ask(node, "freeze", [version, false], lost.id)).toBe("abstains");
      expect(node.cluster.refusesWrites()).toBe(false);
    }
  });

  test("accepts no write if the others are frozen: it may have been frozen too", async () => {
    const world = await formedWorld(3);
    const lost = nodeAt(world, 1);
    const version = lost.cluster.layout()?.version ?? 0;
    world.interfere = (_f, _t, kind) => (kind === "prepare" ? null : undefined);
    for (const index of [0, 2]) {
      expect(await ask(nodeAt(world, index), "freeze", [version, false], lost.id)).toEqual([]);
    }
    world.restart(lost, true);
    await world.until(() => lost.cluster.layout() !== undefined, 30_000, "found the document");
    expect(lost.cluster.refusesWrites()).toBe(true);
    world.interfere = () => undefined;
    await world.until(() => !lost.cluster.refusesWrites(), 60_000, "next version");
    expect(lost.cluster.layout()?.version).toBe((version + 1) as never);
  });

  test("waits for the decision when a witness has accepted a newer version", async () => {
    const world = await formedWorld(5);
    const lost = nodeAt(world, 1);
    const witness = nodeAt(world, 2);
    const { question, value } = proposal(witness, "shop");
    world.interfere = (_f, _t, kind) => (kind === "prepare" ? null : undefined);
    expect(await ask(witness, "accept", [...question, [1, lost.id, 5], value], lost.id)).toEqual(
      [],
    );
    world.restart(lost, true);
    // Three others have accepted nothing: a majority of five, but not what was asked for.
    await world.runFor(15_000);
    expect(lost.cluster.layout()).toBeUndefined();
    world.interfere = () => undefined;
    await world.until(() => !lost.cluster.refusesWrites(), 60_000, "recovered");
  });

  test("raises its boot counter above its former one instead of yielding to itself", async () => {
    const world = await formedWorld(3);
    const lost = nodeAt(world, 1);
    lost.incarnation = 40;
    world.restart(lost);
    await world.runFor(3_000);
    lost.incarnation = 0;
    world.restart(lost, true);
    await world.until(() => !lost.cluster.refusesWrites(), 30_000, "recovered");
    await world.runFor(5_000);
    expect(world.logged("superseded-by-another-process")).toEqual([]);
    expect(nodeAt(world, 0).cluster.liveness(lost.id)).toBe("up");
  });

  // Regression: after a power cut all start together. The restored node was confirmed before gossip reported its
  // former starts, and so considered itself superseded, at every restart.
  test("learns its former boot counter from its witnesses, not only by gossip", async () => {
    const world = await formedWorld(3);
    const restored = nodeAt(world, 1);
    restored.incarnation = 40;
    world.restart(restored);
    await world.runFor(3_000);
    restored.incarnation = 0;
    restored.meta.delete("cluster/incarnation");
    restored.meta.set("layout/recovering", encode(1));
    world.interfere = (_f, _t, kind) => (kind === "gossip" || kind === "join" ? null : undefined);
    world.restart(restored);
    await world.until(() => !restored.cluster.refusesWrites(), 30_000, "recovered");
    world.interfere = () => undefined;
    await world.runFor(20_000);
    expect(world.logged("superseded-by-another-process")).toEqual([]);
    expect(nodeAt(world, 0).cluster.liveness(restored.id)).toBe("up");
  });

  // A backup that is restored a second time: the nonce, drawn at random, decided whether the node gave way to its former self.
  test("raises its boot counter above an equal former one too", async () => {
    for (const seed of [1, 2, 3, 4, 5, 6]) {
      const world = await formedWorld(3, seed);
      const lost = nodeAt(world, 1);
      lost.incarnation = 40;
      world.restart(lost, true);
      await world.until(() => !lost.cluster.refusesWrites(), 30_000, "recovered");
      await world.runFor(3_000);
      lost.incarnation = 40;
      world.restart(lost, true);
      await world.until(() => !lost.cluster.refusesWrites(), 30_000, "recovered again");
      await world.runFor(5_000);
      expect(world.logged("superseded-by-another-process")).toEqual([]);
      expect(nodeAt(world, 0).cluster.liveness(lost.id)).toBe("up");
    }
  });

  test("of two processes with one identity that recover for ever, one gives way", async () => {
    const world = await formedWorld(3);
    const lost = nodeAt(world, 1);
    world.interfere = (_f, _t, kind) => (kind === "layout" ? null : undefined);
    // Without the first probe. Otherwise one would detect the other.
    lost.asksFirst = false;
    world.restart(lost, true);
    const twin = world.clone(lost, false);
    const superseded = () => world.logged("superseded-by-another-process");
    await world.until(() => superseded().length > 0, 600_000, "one gave way");
    world.interfere = () => undefined;
    await world.runFor(60_000);
    expect(superseded().length).toBe(1);
    const serving = [lost, twin].filter((node) => node.cluster.layout() !== undefined);
    expect(serving.length).toBe(1);
  });

  test("says what to do when so many have lost their databases that none can confirm", async () => {
    const world = await formedWorld(3);
    for (const index of [1, 2]) world.restart(nodeAt(world, index), true);
    await world.runFor(60_000);
    expect(nodeAt(world, 1).cluster.layout()).toBeUndefined();
    const [complaint] = world.logged("recovering-layout");
    expect(complaint?.fields["advice"]).toContain("gyre restore --whole-cluster");
  });

  // Regression: it took itself for the whole cluster, accepted writes, and reused a namespace id.
  test("restored from the first node's first backup does not take itself for the whole cluster", async () => {
    const world = new ClusterWorld();
    const first = world.add();
    await world.runFor(1_000);
    const backup = new Map(first.meta.values);
    const others = [world.add(), world.add()];
    await world.until(() => first.cluster.layout()?.document.members.length === 3, 30_000, "three");
    await world.settle(first.cluster.createNamespace("shop", { name: "default" }));
    await world.runFor(3_000);
    const newest = first.cluster.layout()?.document.namespaces;
    for (const node of world.nodes) world.kill(node);
    first.meta = new MemoryMeta();
    first.meta.setAll(backup.set("layout/recovering", encode(1)));
    // The list is the same for all, and has another name of this node's own address.
    world.aliases.set("http://gyre-0:7071", first);
    const join = ["http://gyre-0:7071", ...others.map(({ config }) => config.peerUrl)];
    first.config = { ...first.config, join };
    world.restart(first);
    await world.runFor(10_000);
    expect(first.cluster.refusesWrites()).toBe(true);
    for (const node of others) world.restart(node);
    await world.until(() => !first.cluster.refusesWrites(), 30_000, "recovered");
    expect(first.cluster.layout()?.document.namespaces).toEqual(newest as never);
  });

  // Regression: the gateway abstained and its one proposal failed, so it could never be a witness again.
  test("of a gateway, once, does not keep the sole voter from its own recovery later", async () => {
    const world = new ClusterWorld();
    const voter = world.add();
    const gateway = world.add({ role: "gateway" });
    await world.until(() => gateway.cluster.layout()?.version === 2, 30_000, "the gateway is in");
    world.interfere = (_from, _to, kind) => (kind === "prepare" ? null : undefined);
    world.restart(gateway, true);
    await world.runFor(15_000);
    world.interfere = () => undefined;
    await world.runFor(60_000);
    world.restart(voter, true);
    await world.until(() => !voter.cluster.refusesWrites(), 60_000, "recovered");
  });

  test("of a gateway leaves no vow behind that would keep a storage member from joining", async () => {
    const world = new ClusterWorld();
    const first = world.add();
    const gateway = world.add({ role: "gateway" });
    await world.until(() => gateway.cluster.layout()?.version === 2, 30_000, "the gateway is in");
    world.restart(gateway, true);
    await world.until(() => gateway.cluster.layout() !== undefined, 30_000, "recovered");
    world.add();
    const isIn = () => first.cluster.layout()?.document.members.length === 3;
    await world.until(isIn, 60_000, "a storage member joins");
  });

  // It does not abstain, so no version followed that would have ended the other's vow not to freeze.
  test("of the sole voter does not keep a third node from an empty cluster of two", async () => {
    const world = await formedWorld(2);
    const [voter] = nodeAt(world, 0).cluster.layout()?.document.voters ?? [];
    const lost = world.nodes.find((node) => node.id === voter) ?? nodeAt(world, 0);
    world.restart(lost, true);
    await world.until(() => !lost.cluster.refusesWrites(), 60_000, "recovered");
    const third = world.add();
    await world.until(() => !third.cluster.refusesWrites(), 60_000, "the third is in");
  });

  test("a single node restarts with its database without any peer", async () => {
    const world = await formedWorld(1);
    world.restart(nodeAt(world, 0));
    expect(nodeAt(world, 0).cluster.refusesWrites()).toBe(false);
  });
});

// Regression: two nodes with older backups formed a majority before the one with the newest backup started,
// and reused one of its namespace ids.
describe("a whole cluster restored from backups of different ages", () => {
  const restored = (node: TestNode): MemoryMeta => {
    const meta = new MemoryMeta();
    for (const [name, value] of node.meta.values) meta.set(name, value);
    for (const [name, value] of [...REUNITING_META, [ADDRESS_BOOK, null] as const]) {
      if (value === null) meta.delete(name);
      else meta.set(name, value);
    }
    return meta;
  };
  /** All are stopped, and have these databases. */
  const putBack = (world: ClusterWorld, backups: readonly MemoryMeta[]): void => {
    for (const node of world.nodes) {
      world.kill(node);
      node.meta = backups[node.index] as MemoryMeta;
      node.incarnation += 100;
      const join = world.nodes.filter((n) => n !== node).map((n) => n.config.peerUrl);
      node.config = { ...node.config, join };
    }
  };

  test("decides nothing before its newest layout is found", async () => {
    const world = await formedWorld(3);
    const newest = nodeAt(world, 0);
    const older = [nodeAt(world, 1), nodeAt(world, 2)];
    const create = async (node: TestNode, name: string): Promise<string> =>
      (await world.settle(node.cluster.createNamespace(name, { name: "default" }))).status;
    const names = (node: TestNode) =>
      node.cluster.layout()?.document.namespaces.map((entry) => entry.name);
    const before = older.map(restored);
    expect(await create(newest, "orders")).toBe("created");
    putBack(world, [restored(newest), ...before]);
    for (const node of older) world.restart(node);
    await world.runFor(10_000);
    for (const node of older) {
      // Reads and writes go on: these two nodes have their rows.
      expect(node.cluster.refusesWrites()).toBe(false);
      expect(await create(node, "news")).toBe("unavailable");
    }
    expect(world.logged("reuniting-layout")[0]?.fields["missing"]).toContain(newest.id);
    const late = world.add({ join: older.map(({ config }) => config.peerUrl) });
    await world.runFor(1_000);
    expect(JSON.stringify(late.cluster.outlook())).toContain("gyre cluster force NODE");
    world.kill(late);
    world.nodes.pop();
    world.restart(newest);
    await world.runFor(10_000);
    for (const node of world.nodes) expect(names(node)).toEqual(["default", "orders"]);
    expect(await create(nodeAt(world, 1), "news")).toBe("created");
    await world.runFor(1_000);
    for (const node of world.nodes) expect(names(node)).toEqual(["default", "orders", "news"]);
    world.restart(newest);
    await world.runFor(1_000);
    expect(await create(newest, "later")).toBe("created");
  });

  // Regression: no node could vote, so nothing could give up the member, not even force.
  test("gives up members without a backup by force, but only if all of them are named", async () => {
    const world = await formedWorld(5);
    const [first, second] = [nodeAt(world, 0), nodeAt(world, 1)];
    const lost = world.nodes.slice(2).map(({ id }) => id);
    putBack(world, world.nodes.map(restored));
    for (const node of [first, second]) world.restart(node);
    await world.runFor(10_000);
    const force = (ids: readonly NodeId[]) => world.settle(first.cluster.rebalancer.force(ids));
    expect(await force(lost.slice(0, 2))).toMatchObject({ status: "invalid" });
    expect(await force(lost)).toMatchObject({ status: "ordered" });
    await world.runFor(5_000);
    const created = second.cluster.createNamespace("shop", { name: "default" });
    expect((await world.settle(created)).status).toBe("created");
  });

  // Regression: the restored nodes and the one with a lost database waited for each other forever.
  for (const how of ["that has lost its disk", "restored by itself"]) {
    test(`goes on with one of them ${how}`, async () => {
      const world = await formedWorld(3);
      const other = nodeAt(world, 2);
      putBack(world, world.nodes.map(restored));
      if (how === "restored by itself") {
        other.meta.delete("layout/abstains");
        other.meta.delete(BELONGS);
      }
      for (const index of [0, 1]) world.restart(nodeAt(world, index));
      await world.runFor(5_000);
      world.restart(other, how === "that has lost its disk");
      await world.runFor(60_000);
      for (const { cluster, index } of world.nodes) {
        expect(cluster.refusesWrites()).toBe(false);
        const created = cluster.createNamespace(`shop-${index}`, { name: "default" });
        expect((await world.settle(created)).status).toBe("created");
      }
    });
  }
});
