import { describe, expect, test } from "bun:test";
import { keyAfter } from "../../../../src/core/base/bytes.ts";
import type { PartitionId } from "../../../../src/core/base/ids.ts";
import { SCAN_SLICE_ROWS } from "../../../../src/core/base/limits.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { UNCHANGED } from "../../../../src/core/layout/staying.ts";
import { EMPTY_RECORD } from "../../../../src/core/records/record.ts";
import { scanLocal } from "../../../../src/replication/list/scan-local.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { ShardSet } from "../../../../src/replication/replica/shard-set.ts";
import { RESTORED_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { done, HintCluster, held } from "../../../support/hint-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

const THREE = ["eu", "us", "ap"];

/** Three copies of each key; then the database of node 0 is lost. */
async function amnesiac(keys: readonly string[]): Promise<ReplicationCluster> {
  const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [0] });
  for (const key of keys) {
    await cluster.put(1, key, `value of ${key}`, { consistency: { level: "all" } });
  }
  cluster.node(0).store.rows.clear();
  return cluster;
}

describe("a rebuilding replica", () => {
  test("its absence does not count to R: no quorum rather than a 404", async () => {
    const cluster = await amnesiac(["k"]);
    const third = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === third ? "refuse" : "deliver");
    expect((await cluster.get(0, "k")).status).toBe("quorum-not-reached");
    expect((await cluster.get(1, "k")).status).toBe("quorum-not-reached");
    cluster.drop = () => "deliver";
    expect(await cluster.get(0, "k")).toMatchObject({ status: "ok", liveSiblings: 1 });
  });

  test("its rebuild does not end with a row that a full disk rolls back", async () => {
    const cluster = await amnesiac(["k"]);
    const { replication, store } = cluster.node(0);
    const key = cluster.key("k");
    const held = cluster.node(1).store.read(key);
    if (held.state !== "record") throw new Error("no record");
    store.autoCommit = false;
    replication.replica.merge(key, held.record);
    const step = recoveryWorker(replication).step();
    step.catch(() => undefined);
    await cluster.clock.run(cluster.clock.monotonicMs() + 100);
    store.rollback();
    store.autoCommit = true;
    await cluster.settle(step.catch(() => undefined));
    expect(store.read(key).state).toBe("absent");
    expect(replication.rebuild.any).toBe(true);
  });

  test("its rebuild ends without a destroyed machine, once an operator has declared it lost", async () => {
    const cluster = await amnesiac(["k"]);
    const third = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === third ? "refuse" : "deliver");
    const { replication, store } = cluster.node(0);
    await cluster.settle(recoveryWorker(replication).step());
    expect(replication.rebuild.any).toBe(true);
    const ring = new RebalancingRing(cluster);
    const leaving = [{ id: third, successor: null, isLost: true }];
    ring.decideOther({ change: { ...UNCHANGED, moved: 1, leaving } });
    ring.adopt();
    await cluster.settle(recoveryWorker(replication).step());
    expect(replication.rebuild.any).toBe(false);
    expect(store.read(cluster.key("k")).state).toBe("record");
  });

  test("it is no source for a list", async () => {
    const cluster = await amnesiac(["a", "b"]);
    const third = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === third ? "refuse" : "deliver");
    const list = cluster.node(1).coordinator.list({
      namespace: cluster.namespace,
      start: new Uint8Array(0),
      end: null,
      reverse: false,
      limit: 10,
      conflict: "majority",
      timeoutMs: 5_000,
      session: null,
    });
    expect((await cluster.settle(list)).status).toBe("quorum-not-reached");
  });

  test("a scan that began during the rebuild says so, though the rebuild ended first", async () => {
    const keys = Array.from({ length: SCAN_SLICE_ROWS + 1 }, (_, i) => `k${i}`);
    const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [0] });
    for (const key of keys) await cluster.put(0, key, "v");
    const { replication } = cluster.node(0);
    const scan = scanLocal(replication, {
      layoutVersion: 1,
      namespace: cluster.namespace.id,
      start: new Uint8Array(0),
      end: null,
      reverse: false,
      limit: 1_000,
    });
    const layout = replication.membership.layout();
    if (layout === undefined) throw new Error("no layout");
    for (const at of [1, 2]) replication.rebuild.heard(layout, cluster.node(at).id, new ShardSet());
    expect(replication.rebuild.any).toBe(false);
    const response = await cluster.settle(scan);
    expect(response.rows).toHaveLength(keys.length);
    expect(response.rebuilding).toBe(true);
  });

  test("a scan that began while rows were held back says so, though they were decided first", async () => {
    const keys = Array.from({ length: SCAN_SLICE_ROWS + 1 }, (_, i) => `k${i}`);
    const cluster = new ReplicationCluster(THREE);
    for (const key of keys) await cluster.put(0, key, "v");
    const { replication, store } = cluster.node(0);
    const key = cluster.key("apart");
    const sequence = store.setSideRow(
      RESTORED_SIDE_TABLE,
      key,
      EMPTY_RECORD,
      null,
      new Uint8Array(0),
    );
    const scan = scanLocal(replication, {
      layoutVersion: 1,
      namespace: cluster.namespace.id,
      start: new Uint8Array(0),
      end: null,
      reverse: false,
      limit: 1_000,
    });
    store.dropSideRow([{ sideTable: RESTORED_SIDE_TABLE, key, sequence }]);
    expect(replication.rebuild.holdsApart).toBe(false);
    expect((await cluster.settle(scan)).holdsApart).toBe(true);
  });

  test("a scan does not vouch for a row that was rebuilding when read, though that ended before its commit", async () => {
    const cluster = new ReplicationCluster(THREE);
    const { replication, store } = cluster.node(0);
    const key = cluster.key("k");
    store.autoCommit = false;
    replication.rebuild.beforeOverwrite(key);
    const put = replication.replica.coordinate({ ...cluster.putRequest("k", "v"), writeQuorum: 2 });
    expect(put.status).toBe("written");
    const scan = scanLocal(replication, {
      layoutVersion: 1,
      namespace: cluster.namespace.id,
      start: new Uint8Array(0),
      end: null,
      reverse: false,
      limit: 10,
    });
    const loss = replication.rebuild.rows[0]?.lossNumber ?? 0;
    const all = { answered: 2, heard: 2, trusted: 2 };
    expect(replication.rebuild.heardRow(key, loss, { others: 2, needed: 2, ...all })).toBe(
      "trusted",
    );
    store.commit();
    expect((await cluster.settle(scan)).rows.map((row) => row.head)).toEqual([null]);
  });

  test("the rebuild ends when enough other owners have been scanned, and every row is back", async () => {
    const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
    const cluster = await amnesiac(keys);
    const { replication, store } = cluster.node(0);
    const worker = recoveryWorker(replication);
    await cluster.settle(worker.step());
    expect(replication.rebuild.any).toBe(false);
    expect(store.rows.size).toBe(keys.length);
    expect(store.meta.get("in-doubt")).toBeUndefined();
  });

  test("every rebuilding row is tried, though the owners of the first ones are down", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap", "sa"], 2);
    const { replication } = cluster.node(0);
    const layout = replication.membership.layout();
    const away = cluster.node(1).id;
    const isAway = (text: string) =>
      layout?.owners("default", (cluster.key(text).hash.hi >>> 28) as never).all.includes(away) ===
      true;
    const isOwn = (text: string) =>
      layout
        ?.owners("default", (cluster.key(text).hash.hi >>> 28) as never)
        .all.includes(replication.self) === true;
    const own = Array.from({ length: 500 }, (_, i) => `k${i}`).filter(isOwn);
    const stuck = own.filter(isAway).slice(0, 16);
    const free = own.find((text) => !isAway(text)) ?? "";
    expect(stuck).toHaveLength(16);
    for (const text of [...stuck, free]) replication.rebuild.beforeOverwrite(cluster.key(text));
    cluster.drop = (_from, to) => (to === away ? "refuse" : "deliver");
    const worker = recoveryWorker(replication);
    await cluster.settle(worker.step());
    await cluster.settle(worker.step());
    expect(replication.rebuild.ofRow(cluster.key(free))).toBe(false);
    expect(replication.rebuild.rows).toHaveLength(16);
  });

  test("a stop does not wait until a whole peer has been scanned", async () => {
    const cluster = await amnesiac(Array.from({ length: 40 }, (_, i) => `k${i}`));
    const { replication, sent } = cluster.node(0);
    await cluster.settle(recoveryWorker(replication, () => true).step());
    expect(sent.map(({ kind }) => kind)).toEqual(["introduce", "scan"]);
    expect(replication.rebuild.any).toBe(true);
  });

  test("an owner that holds rows back never counts as scanned: it will show them later", async () => {
    const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [0, 1] });
    await cluster.put(1, "k", "v", { consistency: { level: "all" } });
    const { replication, store } = cluster.node(0);
    const apart = cluster.node(1).store;
    const key = cluster.key("k");
    const stored = apart.read(key);
    if (stored.state !== "record") throw new Error(stored.state);
    apart.setSideRow(RESTORED_SIDE_TABLE, key, stored.record, null, new Uint8Array(0));
    for (const { store: each } of [0, 1, 2].map((at) => cluster.node(at))) each.rows.clear();
    const worker = recoveryWorker(replication);
    for (let i = 0; i < 4; i++) await cluster.settle(worker.step());
    expect(replication.rebuild.any).toBe(true);
    await cluster.node(1).replication.replica.merge(key, stored.record);
    apart.dropSideRow([
      { sideTable: RESTORED_SIDE_TABLE, key, sequence: apart.sideRowsOf(key)[0]?.sequence ?? 0 },
    ]);
    for (let i = 0; i < 4; i++) await cluster.settle(worker.step());
    expect(replication.rebuild.any).toBe(false);
    expect(store.rows.size).toBe(1);
  });

  test("the rebuild lasts while one of the two others is unreachable", async () => {
    const cluster = await amnesiac(["k"]);
    const third = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === third ? "refuse" : "deliver");
    await cluster.settle(recoveryWorker(cluster.node(0).replication).step());
    expect(cluster.node(0).replication.rebuild.any).toBe(true);
  });

  test("a sole owner's rebuild ends at once", async () => {
    const cluster = new ReplicationCluster(["eu"], 3, { rebuilding: [0] });
    await cluster.settle(recoveryWorker(cluster.node(0).replication).step());
    expect(cluster.node(0).replication.rebuild.any).toBe(false);
  });

  test("owners that are all rebuilding finish when they have scanned each other, and log it once", async () => {
    const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [0, 1, 2] });
    const { replication } = cluster.node(0);
    const errors: string[] = [];
    Object.assign(replication.env.logger, { error: (event: string) => errors.push(event) });
    const worker = recoveryWorker(replication);
    await cluster.settle(worker.step());
    expect(replication.rebuild.any).toBe(true);
    await cluster.settle(worker.step());
    expect(replication.rebuild.any).toBe(false);
    expect(errors).toEqual(["all-owners-in-doubt"]);
  });

  test("two of three that are rebuilding do not wait for each other for ever", async () => {
    const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [0, 1] });
    for (const key of ["a", "b"]) {
      await cluster.put(2, key, "v", { consistency: { level: "all" } });
    }
    for (const at of [0, 1]) cluster.node(at).store.rows.clear();
    const workers = [0, 1].map((at) => recoveryWorker(cluster.node(at).replication));
    for (let round = 0; round < 3; round++) {
      for (const worker of workers) await cluster.settle(worker.step());
    }
    for (const at of [0, 1]) {
      expect(cluster.node(at).replication.rebuild.any).toBe(false);
      expect(cluster.node(at).store.rows.size).toBe(2);
    }
  });

  test("two that are rebuilding do not scan each other over and over while the third is away", async () => {
    const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [0, 1] });
    await cluster.put(2, "k", "v");
    const away = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === away ? "refuse" : "deliver");
    const workers = [0, 1].map((at) => recoveryWorker(cluster.node(at).replication));
    const rounds = async (count: number): Promise<void> => {
      for (let round = 0; round < count; round++) {
        for (const worker of workers) await cluster.settle(worker.step());
      }
    };
    await rounds(20);
    for (const at of [0, 1]) {
      const { sent, replication } = cluster.node(at);
      expect(sent.filter(({ kind }) => kind === "scan")).toHaveLength(2);
      expect(replication.rebuild.any).toBe(true);
    }
    cluster.drop = () => "deliver";
    await rounds(2);
    for (const at of [0, 1]) expect(cluster.node(at).replication.rebuild.any).toBe(false);
  });

  test("a row that no owner has or can read keeps no other owner rebuilding", async () => {
    const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [2] });
    await cluster.put(0, "k", "v", { sloppy: false });
    const { id } = cluster.key("k");
    for (const at of [1, 2]) cluster.node(at).store.rows.delete(id);
    cluster.node(0).store.unreadable.add(id);
    const workers = [0, 2].map((at) => recoveryWorker(cluster.node(at).replication));
    for (let round = 0; round < 4; round++) {
      for (const worker of workers) await cluster.settle(worker.step());
    }
    expect(cluster.node(2).replication.rebuild.any).toBe(false);
    expect(cluster.node(0).store.rows.has(id)).toBe(false);
  });

  test("a row that is lost at all owners is not given up while a fallback has a hint of it", async () => {
    const cluster = new HintCluster();
    const [a, b, c] = cluster.positions("k").owners as [FakeNode, FakeNode, FakeNode];
    cluster.leave(c);
    done(await cluster.putAt(a, "k", "v", { consistency: { count: 3 } }));
    cluster.comeBack(c);
    const { id } = cluster.key("k");
    b.store.rows.delete(id);
    b.replication.rebuild.begin();
    a.store.unreadable.add(id);
    a.replication.rebuild.noteUnreadable(cluster.key("k"));
    const worker = recoveryWorker(a.replication);
    for (let round = 0; round < 4; round++) await cluster.settle(worker.step());
    expect(held(a, id)).toEqual(["v"]);
  });

  test("a row that is lost at all owners is not given up before every fallback has responded", async () => {
    const cluster = new HintCluster();
    const { owners, others } = cluster.positions("k");
    const [a, b, c] = owners as [FakeNode, FakeNode, FakeNode];
    const key = cluster.key("k");
    cluster.leave(c);
    done(await cluster.putAt(a, "k", "v", { consistency: { count: 3 } }));
    cluster.comeBack(c);
    cluster.leave(...others);
    b.store.rows.delete(key.id);
    b.replication.rebuild.begin();
    a.store.unreadable.add(key.id);
    a.replication.rebuild.noteUnreadable(key);
    const worker = recoveryWorker(a.replication);
    for (let round = 0; round < 4; round++) await cluster.settle(worker.step());
    expect(a.store.read(key).state).toBe("unknown");
    cluster.comeBack(...others);
    a.replication.rebuild.noteUnreadable(key);
    for (let round = 0; round < 4; round++) await cluster.settle(worker.step());
    expect(held(a, key.id)).toEqual(["v"]);
  });

  test("an unreadable row is not given up before the owner that is down has responded: it may have the row", async () => {
    const cluster = new ReplicationCluster(THREE);
    const key = cluster.key("k");
    const without = (at: number) => {
      const { id } = cluster.node(at);
      cluster.drop = (_from, to) => (to === id ? "refuse" : "deliver");
    };
    without(1);
    await cluster.put(0, "k", "v", { sloppy: false });
    const { replication, store } = cluster.node(0);
    store.unreadable.add(key.id);
    replication.rebuild.noteUnreadable(key);
    without(2);
    const worker = recoveryWorker(replication);
    await cluster.settle(worker.step());
    expect(store.read(key).state).toBe("unknown");
    cluster.drop = () => "deliver";
    await cluster.settle(worker.step());
    expect(held(cluster.node(0), key.id)).toEqual(["v"]);
  });

  test("an unreadable row is not given up on the responses of its owners under an older layout", async () => {
    const cluster = new ReplicationCluster(THREE);
    const key = cluster.key("k");
    const { replication, store } = cluster.node(0);
    const older = replication.membership.layout();
    if (older === undefined) throw new Error("no layout");
    const newer = compileLayout({ ...older.document, version: older.version + 1 });
    store.unreadable.add(key.id);
    replication.rebuild.noteUnreadable(key);
    cluster.drop = (_from, _to, kind) => {
      if (kind === "read") Object.assign(replication.membership, { layout: () => newer });
      return "deliver";
    };
    await cluster.settle(recoveryWorker(replication).step());
    expect(replication.membership.layout()).toBe(newer);
    expect(store.read(key).state).toBe("unknown");
    expect(replication.rebuild.ofRow(key)).toBe(true);
  });

  /** The simulator's seed 8 of the profile `smoke`: the only good copy was at an owner that had just started. */
  test("a row's rebuild is not ended by an owner that has just started and shows nothing yet", async () => {
    const cluster = new ReplicationCluster(THREE);
    const { replication } = cluster.node(0);
    const owner = cluster.node(1);
    const key = cluster.key("k");
    await cluster.put(1, "k", "v", { consistency: { level: "all" } });
    for (const { replication: r } of [cluster.node(0), owner]) r.rebuild.beforeOverwrite(key);
    cluster.unsure.add(owner.id);
    const worker = recoveryWorker(replication);
    await cluster.settle(worker.step());
    expect(replication.rebuild.ofRow(key)).toBe(true);
    cluster.unsure.delete(owner.id);
    await cluster.settle(worker.step());
    expect(replication.rebuild.ofRow(key)).toBe(false);
  });

  test("an owner that cannot read one row is not scanned whole again and again while the third is away", async () => {
    const cluster = await amnesiac(["a", "b", "c"]);
    const [one, other, third] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
    cluster.down.add(third.id);
    cluster.drop = (_from, to) => (to === third.id ? "refuse" : "deliver");
    other.store.unreadable.add(cluster.key("b").id);
    const worker = recoveryWorker(one.replication);
    await cluster.settle(worker.step());
    expect(one.store.rows.size).toBe(2);
    const ends = () =>
      one.sent.filter(({ kind }) => kind === "scan").map(({ fields }) => fields[3]);
    expect(ends()).toEqual([null]);
    await cluster.settle(worker.step());
    expect(ends()).toEqual([null, keyAfter(cluster.key("b").bytes)]);
    other.store.unreadable.clear();
    cluster.down.clear();
    cluster.drop = () => "deliver";
    await cluster.settle(recoveryWorker(other.replication).step());
    await cluster.settle(worker.step());
    expect([one.replication.rebuild.any, one.store.rows.size]).toEqual([false, 3]);
  });

  test("a finished rebuild does not restart when a namespace is created", () => {
    const cluster = new ReplicationCluster([...THREE, "eu", "us"], 3, { rebuilding: [0] });
    const { id, replication } = cluster.node(0);
    const { rebuild, membership } = replication;
    const layout = membership.layout();
    if (layout === undefined) throw new Error("no layout");
    for (const at of [1, 2, 3]) rebuild.heard(layout, cluster.node(at).id, new ShardSet());
    const own = Array.from({ length: layout.partitions }, (_, p) => p as PartitionId).filter((p) =>
      layout.owners("default", p).all.includes(id),
    );
    const before = own.map((p) => rebuild.of(layout, "default", p));
    expect(new Set(before)).toEqual(new Set([true, false]));
    const newer = compileLayout({ ...layout.document, version: layout.version + 1 });
    expect(own.map((p) => rebuild.of(newer, "default", p))).toEqual(before);
    expect(rebuild.shards(newer).equals(rebuild.shards(layout))).toBe(true);
  });

  // A scan of a large peer takes an hour, and each namespace that is created or deleted makes another layout.
  test("the rebuild ends although namespaces are created during each scan", async () => {
    const cluster = await amnesiac(["k"]);
    const { replication, store } = cluster.node(0);
    let layout = replication.membership.layout();
    for (const node of cluster.nodes) {
      Object.assign(node.replication.membership, { layout: () => layout });
    }
    let scans = 0;
    cluster.drop = (_from, _to, kind) => {
      // The message is on its way under the older one.
      if (kind === "scan" && ++scans % 2 === 1 && layout !== undefined) {
        layout = compileLayout({ ...layout.document, version: layout.version + 1 });
      }
      return "deliver";
    };
    const worker = recoveryWorker(replication);
    for (let i = 0; i < 4; i++) await cluster.settle(worker.step());
    expect(replication.rebuild.any).toBe(false);
    expect(scans).toBe(4);
    expect(store.rows.size).toBe(1);
  });

  test("a scan under an older layout proves nothing under a newer one", async () => {
    const cluster = await amnesiac(["k"]);
    const { replication } = cluster.node(0);
    const older = replication.membership.layout();
    if (older === undefined) throw new Error("no layout");
    const third = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === third ? "refuse" : "deliver");
    replication.rebuild.heard(older, cluster.node(1).id, new ShardSet());
    const { document, version } = older;
    const assignments = {
      default: (document.assignments["default"] ?? []).map((owners) => owners.toReversed()),
    };
    const newer = compileLayout({ ...document, assignments, version: version + 1 });
    // A node cannot respond under two layouts at once, so this tests only the decision.
    replication.rebuild.unheard(older);
    const partition = 0 as PartitionId;
    expect(replication.rebuild.of(newer, "default", partition)).toBe(true);
    expect(replication.rebuild.unheard(newer)).toHaveLength(2);
  });

  // The owners that were scanned before the row was lost reported its state at that time.
  test("a row that is forgotten while the whole database is rebuilding is rebuilding by itself as well", () => {
    const cluster = new ReplicationCluster(THREE, 3, { rebuilding: [0] });
    const { rebuild } = cluster.node(0).replication;
    rebuild.beforeOverwrite(cluster.key("k"));
    expect(rebuild.ofRow(cluster.key("k"))).toBe(true);
  });
});
