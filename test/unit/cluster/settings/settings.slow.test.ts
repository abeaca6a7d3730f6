import { describe, expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import { encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import type { NamespaceSettings } from "../../../../src/cluster/settings/namespace-settings.ts";
import { changeSettings } from "../../../../src/cluster/settings/settings-change.ts";
import { encodeRow, unsetRow } from "../../../../src/cluster/settings/settings-row.ts";
import type { NamespaceId } from "../../../../src/core/base/ids.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import {
  type ClusterWorld,
  formedWorld,
  type Interference,
  type TestNode,
} from "../../../support/cluster-world.ts";

const DEFAULT = 1 as NamespaceId;

function nodeAt(world: ClusterWorld, index: number): TestNode {
  const node = world.nodes[index];
  if (node === undefined) throw new Error(`no node ${index}`);
  return node;
}

function withTtl(node: TestNode, seconds: number): NamespaceSettings {
  return { ...node.cluster.settings.get(DEFAULT), defaultTtlSeconds: seconds };
}

/** As `PUT /v1/namespaces/default` does. */
function patch(world: ClusterWorld, index: number, settings: Partial<NamespaceSettings>) {
  const store = nodeAt(world, index).cluster.settings;
  return world.settle(store.set(DEFAULT, changeSettings(store.get(DEFAULT), settings)));
}

function all<T>(world: ClusterWorld, value: (settings: NamespaceSettings) => T): T[] {
  return world.nodes.map((node) => value(node.cluster.settings.get(DEFAULT)));
}

/** A namespace that has settings of its own. */
async function withShop(world: ClusterWorld): Promise<NamespaceId> {
  const { cluster } = nodeAt(world, 0);
  await world.settle(cluster.createNamespace("shop", { name: "default" }));
  await world.runFor(2_000);
  const id = cluster.layout()?.namespaceByName("shop")?.id ?? DEFAULT;
  await world.settle(cluster.settings.set(id, withTtl(nodeAt(world, 0), 7)));
  await world.runFor(1_000);
  expect(ttls(world, id)).toEqual([7, 7, 7]);
  return id;
}

/** The same, made while one node hears nothing: it misses the namespace and its settings. */
async function makeShopWithout(world: ClusterWorld, missing: number): Promise<NamespaceId> {
  const { cluster } = nodeAt(world, 0);
  world.interfere = (from, to) => (from === missing || to === missing ? null : undefined);
  await world.settle(cluster.createNamespace("shop", { name: "default" }));
  const id = cluster.layout()?.namespaceByName("shop")?.id ?? DEFAULT;
  await world.settle(cluster.settings.set(id, withTtl(nodeAt(world, 0), 7)));
  return id;
}

function ttls(world: ClusterWorld, namespace = DEFAULT): number[] {
  return world.nodes.map((n) => n.cluster.settings.get(namespace).defaultTtlSeconds);
}

/** Changes arrive later than their writer waits for the slow, and gossip does not bring them sooner. */
const slowFromFirstToLast: Interference = (from, to, kind, isResponse) => {
  if (kind === "gossip") return null;
  return kind === "settings" && from === 0 && to === 2 && !isResponse ? 1_500 : undefined;
};

describe("namespace settings", () => {
  test("reach all nodes at once and survive a restart of all", async () => {
    const world = await formedWorld(3);
    const [node] = world.nodes;
    if (node === undefined) throw new Error("no node");
    expect(ttls(world)).toEqual([0, 0, 0]);
    const stored = node.cluster.settings.set(DEFAULT, withTtl(node, 60));
    expect(await world.settle(stored)).toBe("stored");
    await world.runFor(100);
    expect(ttls(world)).toEqual([60, 60, 60]);
    for (const other of world.nodes) world.restart(other);
    expect(ttls(world)).toEqual([60, 60, 60]);
  });

  // A fraction was stored where it was put and refused by all others, and that node never started again.
  test("a fraction of a second is a ttl like any other, for peers and after a restart", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 0);
    expect(await world.settle(node.cluster.settings.set(DEFAULT, withTtl(node, 1.5)))).toBe(
      "stored",
    );
    await world.runFor(100);
    for (const other of world.nodes) world.restart(other);
    expect(ttls(world)).toEqual([1.5, 1.5, 1.5]);
  });

  test("a stored row that cannot be read does not keep the node from starting, and comes back by gossip", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 0);
    await world.settle(node.cluster.settings.set(DEFAULT, withTtl(node, 60)));
    await world.runFor(1_000);
    node.meta.set("settings/1", new Uint8Array([0xc1]));
    world.restart(node);
    expect(world.logged("settings-row-unreadable")).toHaveLength(1);
    await world.until(() => ttls(world).every((ttl) => ttl === 60), 20_000, "it is back");
  });

  test("are in effect from the first request after a database loss", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 0);
    await world.settle(node.cluster.settings.set(DEFAULT, withTtl(node, 60)));
    await world.runFor(1_000);
    world.interfere = (_from, _to, kind) => (kind === "settings" ? null : undefined);
    world.restart(node, true);
    await world.runFor(10_000);
    expect(node.cluster.layout()).toBeUndefined();
    world.interfere = (_from, _to, kind) => (kind === "gossip" ? null : undefined);
    await world.until(() => node.cluster.layout() !== undefined, 30_000, "recovered");
    expect(ttls(world)).toEqual([60, 60, 60]);
  });

  test("are recovered after a database loss even if they exceed one message", async () => {
    const world = await formedWorld(3);
    const document = nodeAt(world, 0).cluster.layout()?.document as LayoutDocument;
    const settings = withTtl(nodeAt(world, 0), 60);
    const ids = Array.from({ length: 1_100 }, (_, i) => (i + 1) as NamespaceId);
    const namespaces = ids.map((id) => {
      return { id, name: id === DEFAULT ? "default" : `ns-${id}`, policy: "default" };
    });
    const grown = { ...document, namespaces, nextNamespaceId: ids.length + 1 };
    for (const node of world.nodes) {
      node.meta.set("layout/document", encodeLayout(grown));
      for (const id of ids) {
        node.meta.set(`settings/${id}`, encode(encodeRow(unsetRow(id, settings))));
      }
      world.restart(node);
    }
    await world.runFor(1_000);
    const lost = nodeAt(world, 1);
    // Gossip must not bring them. Only the question for a seed's release passes, whose response is not merged.
    let isQuestion = false;
    world.onMessage = (_from, _to, _kind, fields) => {
      isQuestion = fields.length === 8 && Array.isArray(fields[3]) && fields[3].length === 0;
    };
    world.interfere = (_from, _to, kind, isResponse) =>
      kind === "gossip" && !isResponse && !isQuestion ? null : undefined;
    world.restart(lost, true);
    await world.until(() => lost.cluster.layout() !== undefined, 30_000, "recovered");
    const isSet = (id: NamespaceId) => lost.cluster.settings.get(id).defaultTtlSeconds === 60;
    expect(ids.filter(isSet)).toHaveLength(ids.length);
  });

  test("a node that was away gets them by gossip, and the later of two writers wins everywhere", async () => {
    const world = await formedWorld(5);
    const away = nodeAt(world, 4);
    world.kill(away);
    const first = nodeAt(world, 0);
    const second = nodeAt(world, 1);
    await world.settle(first.cluster.settings.set(DEFAULT, withTtl(first, 10)));
    await world.runFor(5);
    await world.settle(second.cluster.settings.set(DEFAULT, withTtl(second, 20)));
    // Until the writers have given up sending it to the absent one.
    await world.runFor(10_000);
    world.restart(away);
    expect(away.cluster.settings.get(DEFAULT).defaultTtlSeconds).toBe(0);
    await world.until(() => ttls(world).every((ttl) => ttl === 20), 20_000, "all have the later");
  });

  test("two writers at the same moment converge on one row", async () => {
    const world = await formedWorld(5);
    const both = Promise.all(
      [0, 3].map((i) =>
        nodeAt(world, i).cluster.settings.set(DEFAULT, withTtl(nodeAt(world, i), 100 + i)),
      ),
    );
    expect(await world.settle(both)).toEqual(["stored", "stored"]);
    await world.runFor(5_000);
    expect(new Set(ttls(world)).size).toBe(1);
  });

  test("an older row that arrives late changes nothing", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 0);
    await world.settle(node.cluster.settings.set(DEFAULT, withTtl(node, 60)));
    const late = [DEFAULT, 5, node.id, 0, 2, 999, 100, null, false];
    const context = { from: nodeAt(world, 1).id, timeoutMs: 100, diesMs: Number.POSITIVE_INFINITY };
    const response = await node.handlers.settings?.([[late], 0, 0], context);
    expect(response).toEqual([[[2, DEFAULT, expect.any(Array), 0, 2, 60, 100, null, false]]]);
    expect(node.cluster.settings.get(DEFAULT).defaultTtlSeconds).toBe(60);
  });

  test("without a majority of the storage members the outcome is unavailable", async () => {
    const world = await formedWorld(3);
    world.kill(nodeAt(world, 1));
    world.kill(nodeAt(world, 2));
    const node = nodeAt(world, 0);
    const stored = node.cluster.settings.set(DEFAULT, withTtl(node, 60));
    expect(await world.settle(stored)).toBe("unavailable");
  });

  test("go with their namespace, and one of the same name starts with the defaults", async () => {
    const world = await formedWorld(3);
    const { cluster } = nodeAt(world, 0);
    const id = await withShop(world);
    await world.settle(cluster.deleteNamespace("shop"));
    await world.runFor(2_000);
    expect(ttls(world, id)).toEqual([0, 0, 0]);
    for (const node of world.nodes) expect(node.meta.names("settings/")).toEqual([]);
    expect(await world.settle(cluster.settings.set(id, withTtl(nodeAt(world, 0), 7)))).toBe(
      "unavailable",
    );
  });

  // The second writer merged its change into the row that it had, and wrote that over the first.
  test("a change does not undo one of another setting that had not arrived", async () => {
    const world = await formedWorld(3);
    world.interfere = slowFromFirstToLast;
    expect(await patch(world, 0, { strict: true })).toBe("stored");
    expect(nodeAt(world, 2).cluster.settings.get(DEFAULT).strict).toBe(false);
    expect(await patch(world, 2, { defaultTtlSeconds: 60 })).toBe("stored");
    await world.runFor(10_000);
    expect(all(world, (s) => [s.strict, s.defaultTtlSeconds])).toEqual(
      Array.from({ length: 3 }, () => [true, 60]),
    );
  });

  test("a named setting is written even if it already seems to have that value", async () => {
    const world = await formedWorld(3);
    world.interfere = slowFromFirstToLast;
    expect(await patch(world, 0, { strict: true })).toBe("stored");
    expect(await patch(world, 2, { strict: false })).toBe("stored");
    await world.runFor(10_000);
    expect(all(world, (s) => s.strict)).toEqual([false, false, false]);
  });

  // Regression: peers acknowledged a change that they had ignored.
  test("an acknowledged change is in force though another node's clock is an hour ahead", async () => {
    const world = await formedWorld(3);
    const { clock } = nodeAt(world, 0);
    const wallMs = clock.wallMs.bind(clock);
    clock.wallMs = () => wallMs() + 3_600_000;
    // The row of the first change is still on its way to node 2 when that makes the second.
    world.interfere = slowFromFirstToLast;
    expect(await patch(world, 0, { defaultTtlSeconds: 10 })).toBe("stored");
    expect(await patch(world, 2, { defaultTtlSeconds: 20 })).toBe("stored");
    expect(nodeAt(world, 2).cluster.settings.get(DEFAULT).defaultTtlSeconds).toBe(20);
    await world.runFor(10_000);
    expect(ttls(world)).toEqual([20, 20, 20]);
  });

  // Its digest differed from all others for ever, and every round of gossip exchanged all rows.
  test("of a deleted namespace are forgotten at the start after a crash", async () => {
    const world = await formedWorld(3);
    const id = await withShop(world);
    const node = nodeAt(world, 2);
    const row = node.meta.get(`settings/${id}`) ?? new Uint8Array();
    await world.settle(nodeAt(world, 0).cluster.deleteNamespace("shop"));
    await world.runFor(2_000);
    node.meta.set(`settings/${id}`, row);
    world.restart(node);
    expect(node.meta.names("settings/")).toEqual([]);
    await world.runFor(10_000);
    let exchanges = 0;
    world.interfere = (_from, _to, kind) => {
      if (kind === "settings") exchanges++;
      return undefined;
    };
    await world.runFor(10_000);
    expect(exchanges).toBe(0);
  });

  test("of a deleted namespace do not keep a node with a full disk from starting", async () => {
    const world = await formedWorld(3);
    const id = await withShop(world);
    const node = nodeAt(world, 2);
    const row = node.meta.get(`settings/${id}`) ?? new Uint8Array();
    await world.settle(nodeAt(world, 0).cluster.deleteNamespace("shop"));
    await world.runFor(2_000);
    node.meta.set(`settings/${id}`, row);
    node.meta.delete = () => {
      throw new DiskFullError("full");
    };
    world.restart(node);
    expect(world.logged("settings-row-not-erased")).toHaveLength(1);
    expect(ttls(world, id)).toEqual([0, 0, 0]);
  });

  // Puts that followed at the slow one never expired, and `strict` was not heeded.
  test("are on every node when the change returns, even one that did not know the namespace yet", async () => {
    const world = await formedWorld(3);
    const { cluster } = nodeAt(world, 0);
    world.interfere = (_from, to, kind, isResponse) => {
      if (kind === "gossip") return null;
      if (to !== 2 || isResponse) return undefined;
      if (kind === "decided" && !isToldAnew) return null;
      return kind === "settings" ? 80 : undefined;
    };
    let isToldAnew = false;
    await world.settle(cluster.createNamespace("shop", { name: "default" }));
    isToldAnew = true;
    const id = cluster.layout()?.namespaceByName("shop")?.id ?? DEFAULT;
    expect(nodeAt(world, 2).cluster.layout()?.namespaceById(id)).toBeUndefined();
    const change = cluster.settings.set(id, withTtl(nodeAt(world, 0), 7));
    expect(await world.settle(change)).toBe("stored");
    expect(nodeAt(world, 2).cluster.layout()?.namespaceById(id)).toBeDefined();
    expect(ttls(world, id)).toEqual([7, 7, 7]);
  });

  test("left at their defaults still bring a new namespace to all nodes", async () => {
    const world = await formedWorld(3);
    const [first, , last] = world.nodes as [TestNode, TestNode, TestNode];
    world.interfere = (from, to, kind) => {
      if (kind === "gossip" || (kind === "decided" && from === 0 && to === 2))
        return kind === "gossip" ? null : 400;
      return undefined;
    };
    await world.settle(first.cluster.createNamespace("shop", { name: "default" }));
    const id = first.cluster.layout()?.namespaceByName("shop")?.id ?? DEFAULT;
    expect(last.cluster.layout()?.namespaceByName("shop")).toBeUndefined();
    const { settings } = first.cluster;
    const change = changeSettings(settings.get(id), {});
    expect(await world.settle(settings.set(id, change))).toBe("stored");
    expect(last.cluster.layout()?.namespaceByName("shop")?.id).toBe(id);
    expect(last.cluster.settings.get(id)).toEqual(settings.get(id));
  });

  test("wait at most a second for a silent member, and not at all for a dead one", async () => {
    const world = await formedWorld(3);
    const timed = async (): Promise<number> => {
      const startMs = world.clock.monotonicMs();
      expect(await patch(world, 0, { strict: true })).toBe("stored");
      return world.clock.monotonicMs() - startMs;
    };
    world.interfere = (_from, to, kind) => (kind === "settings" && to === 2 ? null : undefined);
    expect(await timed()).toBe(1_000);
    world.kill(nodeAt(world, 2));
    world.interfere = () => undefined;
    expect(await timed()).toBeLessThan(100);
  });

  test("come with the layout to a node that had missed both", async () => {
    const world = await formedWorld(3);
    const late = nodeAt(world, 2).cluster;
    const id = await makeShopWithout(world, 2);
    await world.runFor(6_000);
    world.interfere = (_from, _to, kind) => (kind === "settings" ? 80 : undefined);
    await world.until(() => late.layout()?.namespaceById(id) !== undefined, 20_000, "it is known");
    expect(late.settings.get(id).defaultTtlSeconds).toBe(7);
  });

  test("are asked for before the next request when a refusal has brought the layout", async () => {
    const world = await formedWorld(3);
    const late = nodeAt(world, 2).cluster;
    const { cluster } = nodeAt(world, 0);
    const id = await makeShopWithout(world, 2);
    // Its writer has given up, and the partition ends before gossip has noticed.
    await world.runFor(1_000);
    world.interfere = (_from, _to, kind) => (kind === "gossip" ? null : undefined);
    late.adoptRefusal(cluster.encodedLayout());
    expect(late.layout()?.namespaceById(id)).toBeDefined();
    await world.settle(late.catchingUp() ?? Promise.resolve());
    expect(late.settings.get(id).defaultTtlSeconds).toBe(7);
  });

  test("come with a layout that a member learns by its seed list, which it asks while it misses another", async () => {
    const world = await formedWorld(5);
    const node = nodeAt(world, 3);
    // A name of its own, as that of a service.
    world.aliases.set("http://gyre:7071", nodeAt(world, 0));
    node.config = { ...node.config, join: ["http://gyre:7071"] };
    world.restart(node);
    const late = node.cluster;
    const missed = nodeAt(world, 4);
    world.kill(missed);
    await world.until(() => late.liveness(missed.id) === "down", 60_000, "one is missed");
    const id = await makeShopWithout(world, 3);
    await world.runFor(1_000);
    world.interfere = (_from, _to, kind) => (kind === "gossip" ? null : undefined);
    await world.until(() => late.layout()?.namespaceById(id) !== undefined, 20_000, "the layout");
    expect(late.settings.get(id).defaultTtlSeconds).toBe(7);
  });

  test("come with the announcement of a layout to a node that has missed the one before", async () => {
    const world = await formedWorld(3);
    const late = nodeAt(world, 2).cluster;
    const { cluster } = nodeAt(world, 0);
    const id = await makeShopWithout(world, 2);
    await world.runFor(1_000);
    world.interfere = (_from, _to, kind) => (kind === "gossip" ? null : undefined);
    void cluster.createNamespace("blog", { name: "default" });
    await world.until(() => late.layout()?.namespaceById(id) !== undefined, 20_000, "the layout");
    expect(late.settings.get(id).defaultTtlSeconds).toBe(7);
  });

  test("come with the response to a gateway that creates a namespace and had missed another", async () => {
    const world = await formedWorld(3);
    const gateway = world.add({ role: "gateway" });
    const late = gateway.cluster;
    await world.until(() => late.layout()?.member(gateway.id) !== undefined, 30_000, "it is in");
    const id = await makeShopWithout(world, 3);
    await world.runFor(1_000);
    world.interfere = (_from, to, kind) =>
      kind === "gossip" || (to === 3 && kind === "decided") ? null : undefined;
    void late.createNamespace("blog", { name: "default" });
    await world.until(() => late.layout()?.namespaceById(id) !== undefined, 20_000, "the layout");
    expect(late.settings.get(id).defaultTtlSeconds).toBe(7);
  });

  test("that never arrive do not block the layout", async () => {
    const world = await formedWorld(3);
    const late = nodeAt(world, 2).cluster;
    world.interfere = (from, to, kind) =>
      kind === "settings" || (to === 2 && kind === "decided") || from === 2 ? null : undefined;
    await world.settle(nodeAt(world, 0).cluster.createNamespace("shop", { name: "default" }));
    world.interfere = (_from, _to, kind) => (kind === "settings" ? null : undefined);
    const startMs = world.clock.monotonicMs();
    await world.settle(late.refreshLayout());
    expect(late.layout()?.namespaceByName("shop")).toBeDefined();
    expect(world.clock.monotonicMs() - startMs).toBeLessThan(1_100);
  });

  // Regression: two of three stored it, and the third had deleted the namespace. The client got 200 anyway.
  test("of a namespace that is deleted elsewhere are not reported as stored", async () => {
    const world = await formedWorld(3);
    const id = await withShop(world);
    world.interfere = (from, _to, kind) =>
      kind === "decided" || (kind === "gossip" && from === 2) ? null : undefined;
    expect(await world.settle(nodeAt(world, 2).cluster.deleteNamespace("shop"))).toBe("deleted");
    const { cluster } = nodeAt(world, 0);
    expect(cluster.layout()?.namespaceById(id)).toBeDefined();
    const change = cluster.settings.set(id, withTtl(nodeAt(world, 0), 9));
    expect(await world.settle(change)).toBe("unavailable");
    expect(cluster.layout()?.namespaceById(id)).toBeUndefined();
  });
});

describe("limits", () => {
  test("reach a node that missed them, and are stored beside the row", async () => {
    const world = await formedWorld(3);
    world.interfere = (from, to) => (from === 2 || to === 2 ? null : undefined);
    expect(await patch(world, 0, { bytesMax: 5, protected: true })).toBe("stored");
    world.interfere = () => undefined;
    await world.runFor(30_000);
    expect(all(world, ({ bytesMax }) => bytesMax)).toEqual([5, 5, 5]);
    const { meta, cluster } = nodeAt(world, 2);
    expect(meta.get("settings/1")).toEqual(
      encode(encodeRow(unsetRow(DEFAULT, cluster.settings.get(DEFAULT)))),
    );
    expect(meta.names("limits/")).toEqual(["limits/1"]);
  });

  test("are not stored for a default, unless it overrides a change that this node has missed", async () => {
    const world = await formedWorld(3);
    await patch(world, 0, { protected: false, bytesMax: null });
    expect(world.nodes.flatMap(({ meta }) => meta.names("limits/"))).toEqual([]);
    world.interfere = (from, to) => (from === 2 || to === 2 ? null : undefined);
    await patch(world, 0, { protected: true });
    world.interfere = () => undefined;
    expect(nodeAt(world, 2).cluster.settings.get(DEFAULT).protected).toBe(false);
    expect(await patch(world, 2, { protected: false })).toBe("stored");
    await world.runFor(30_000);
    expect(all(world, (settings) => settings.protected)).toEqual([false, false, false]);
  });
});
