import { describe, expect, test } from "bun:test";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { bytesOfValue } from "../../../src/core/records/large-value.ts";
import { encodeRead } from "../../../src/replication/messages/data-messages.ts";
import { recoveryWorker } from "../../../src/replication/recovery/recovery.ts";
import { hintSideTable } from "../../../src/replication/replica/hint-rows.ts";
import { RebuildState } from "../../../src/replication/replica/rebuild-state.ts";
import { Replica } from "../../../src/replication/replica/replica.ts";
import type {
  GetFound,
  GetOutcome,
  PutDone,
  PutOutcome,
} from "../../../src/replication/replica/requests.ts";
import { dotOf, siblingOf } from "../../support/arbitraries.ts";
import { RebalancingRing } from "../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../support/replication-cluster.ts";

function done(outcome: PutOutcome): PutDone {
  if (outcome.status !== "ok") throw new Error(JSON.stringify(outcome));
  return outcome;
}

function found(outcome: GetOutcome): GetFound {
  if (outcome.status !== "ok") throw new Error(JSON.stringify(outcome));
  return outcome;
}

function texts(outcome: GetOutcome): string[] {
  return found(outcome)
    .chosen.map((sibling) => new TextDecoder().decode(bytesOfValue(sibling)))
    .sort();
}

const THREE = ["eu", "us", "ap"];

describe("put and get", () => {
  test("a value put at one node is read at the others", async () => {
    const cluster = new ReplicationCluster(THREE);
    const put = done(await cluster.put(0, "k", "v1"));
    expect(put.acks.primary).toBeGreaterThanOrEqual(2);
    expect(put.context).not.toBeNull();
    for (const at of [0, 1, 2]) expect(texts(await cluster.get(at, "k"))).toEqual(["v1"]);
  });

  test("a node that is no owner forwards a put once and reads from the owners", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap", "sa"], 2);
    const outsider = cluster.nodes.findIndex((node) => {
      const layout = node.replication.membership.layout();
      return !layout?.owners("default", 0 as never).all.includes(node.id);
    });
    // Find a key of partition 0.
    let text = "k0";
    for (let i = 0; cluster.key(text).hash.hi >>> 28 !== 0; i++) text = `k${i}`;
    done(await cluster.put(outsider, text, "v"));
    expect(cluster.node(outsider).sent.filter(({ kind }) => kind === "forward")).toHaveLength(1);
    expect(cluster.node(outsider).store.rows.size).toBe(0);
    expect(texts(await cluster.get(outsider, text))).toEqual(["v"]);
  });

  test("a forward whose response is lost is indeterminate and never sent to another owner", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap", "sa"], 2);
    let text = "k0";
    const isOutside = (key: string) =>
      !cluster
        .node(0)
        .replication.membership.layout()
        ?.owners("default", (cluster.key(key).hash.hi >>> 28) as never)
        .all.includes(cluster.node(0).id);
    for (let i = 0; !isOutside(text); i++) text = `k${i}`;
    cluster.drop = (_from, _to, kind) => (kind === "forward" ? "lose-answer" : "deliver");
    const outcome = await cluster.put(0, text, "v");
    expect(outcome).toMatchObject({ status: "quorum-not-reached", needed: 2, indeterminate: true });
    expect(cluster.node(0).sent.filter(({ kind }) => kind === "forward")).toHaveLength(1);
    // Refused before the first byte: certainly not executed, so the next owner is tried.
    const sentBefore = cluster.node(0).sent.length;
    let refusals = 0;
    cluster.drop = (_from, _to, kind) =>
      kind === "forward" && refusals++ === 0 ? "refuse" : "deliver";
    done(await cluster.put(0, text, "w"));
    const forwards = cluster
      .node(0)
      .sent.slice(sentBefore)
      .filter(({ kind }) => kind === "forward");
    expect(forwards).toHaveLength(2);
  });

  test("a forward with an unreadable response is indeterminate: the owner has executed it", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap", "sa"], 2);
    const { coordinator, replication } = cluster.node(0);
    const isOwner = (text: string) =>
      replication.membership
        .layout()
        ?.owners("default", (cluster.key(text).hash.hi >>> 28) as never)
        .all.includes(replication.self);
    let text = "k0";
    for (let i = 0; isOwner(text); i++) text = `k${i}`;
    Object.assign(replication.channel, {
      send: () => Promise.resolve(['{"status":"of-tomorrow"}']),
    });
    const put = coordinator.put(cluster.putRequest(text, "v"));
    expect(await cluster.settle(put)).toMatchObject({
      status: "quorum-not-reached",
      indeterminate: true,
    });
  });

  test("one of three owners silent: quorum succeeds, all ends in 503 with the counts at the deadline", async () => {
    const cluster = new ReplicationCluster(THREE);
    const silent = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === silent ? "silence" : "deliver");
    done(await cluster.put(0, "k", "v"));
    expect(texts(await cluster.get(1, "k"))).toEqual(["v"]);
    const before = cluster.clock.monotonicMs();
    const outcome = await cluster.put(0, "k", "w", { consistency: { level: "all" } });
    expect(outcome).toMatchObject({
      status: "quorum-not-reached",
      indeterminate: true,
      needed: 3,
      acks: { primary: 2, fallback: 0, of: 3 },
    });
    expect(cluster.clock.monotonicMs() - before).toBeLessThanOrEqual(5_100);
    const read = await cluster.get(0, "k", { consistency: { level: "all" } });
    expect(read).toMatchObject({ status: "quorum-not-reached", indeterminate: false, needed: 3 });
  });

  test("an owner believed down is not waited for", async () => {
    const cluster = new ReplicationCluster(THREE);
    cluster.down.add(cluster.node(2).id);
    cluster.drop = (_from, to) => (to === cluster.node(2).id ? "silence" : "deliver");
    const before = cluster.clock.monotonicMs();
    const outcome = await cluster.put(0, "k", "w", { consistency: { level: "all" } });
    expect(outcome.status).toBe("quorum-not-reached");
    expect(cluster.clock.monotonicMs() - before).toBeLessThan(1_000);
  });

  test("a slow owner makes the read ask another one", async () => {
    const cluster = new ReplicationCluster(THREE);
    done(await cluster.put(0, "k", "v", { consistency: { level: "all" } }));
    const nearest = cluster.node(1).id;
    cluster.drop = (_from, to) => (to === nearest ? "silence" : "deliver");
    expect(texts(await cluster.get(0, "k"))).toEqual(["v"]);
    expect(cluster.node(0).replication.counters.hedgedReads).toBe(1);
  });

  test("r and w above the policy's copies, and above the owners, are told apart", async () => {
    const three = new ReplicationCluster(THREE);
    expect(await three.put(0, "k", "v", { consistency: { count: 4 } })).toMatchObject({
      status: "count-above-policy",
    });
    const one = new ReplicationCluster(["eu"]);
    expect(await one.put(0, "k", "v", { consistency: { count: 2 } })).toMatchObject({
      status: "count-above-owners",
    });
    done(await one.put(0, "k", "v"));
  });
});

describe("the dot of a put", () => {
  /** Node 0 has minted two dots, and its row was rolled back to the first. */
  async function setBack() {
    const cluster = new ReplicationCluster(THREE);
    const { rows } = cluster.node(0).store;
    const { id } = cluster.key("k");
    done(await cluster.put(0, "k", "v1"));
    const older = rows.get(id);
    const second = done(await cluster.put(0, "k", "v2"));
    const newer = rows.get(id);
    if (older === undefined || newer === undefined) throw new Error("no row");
    rows.set(id, older);
    return { cluster, second, newer: newer.record };
  }

  test("is above what the client has seen of its coordinator, though the row has forgotten that", async () => {
    const { cluster, second } = await setBack();
    const third = done(await cluster.put(0, "k", "v3", { context: second.context }));
    expect(third.dot.epoch).toBeGreaterThan(second.dot.epoch);
    for (const at of [0, 1, 2]) expect(texts(await cluster.get(at, "k"))).toEqual(["v3"]);
  });

  test("is above what was read of the key elsewhere", async () => {
    const { cluster, second, newer } = await setBack();
    const put = { ...cluster.putRequest("k", "v3"), writeQuorum: 2, elsewhere: newer };
    const third = cluster.node(0).replication.replica.coordinate(put);
    if (third.status !== "written") throw new Error(third.status);
    expect(third.sibling.dot.epoch).toBeGreaterThan(second.dot.epoch);
  });
});

describe("layouts", () => {
  // Regression: a namespace that exists got 404 namespace_not_found.
  test("a namespace that was replaced by one of the same name is looked up again", async () => {
    const cluster = new ReplicationCluster(THREE);
    const gone = parseNamespaceId(9);
    const request = {
      ...cluster.putRequest("k", "v"),
      key: { ...cluster.key("k"), namespace: gone },
      namespace: { ...cluster.namespace, id: gone },
    };
    const { coordinator } = cluster.node(0);
    const renewed = { status: "namespace-renewed" };
    expect(await cluster.settle(coordinator.put(request))).toMatchObject(renewed);
    expect(await cluster.settle(Promise.resolve(coordinator.get(request)))).toMatchObject(renewed);
    const page = { start: new Uint8Array(0), end: null, reverse: false, limit: 10, session: null };
    expect(await cluster.settle(coordinator.list({ ...request, ...page }))).toMatchObject(renewed);
    const nameless = { ...request, namespace: { ...request.namespace, name: "gone" } };
    expect(await cluster.settle(coordinator.put(nameless))).toEqual({
      status: "namespace-not-found",
    });
  });

  // Two random peers may lack it too, and the first puts into a new namespace could then be refused.
  test("a replica that is behind fetches the layout from the sender", async () => {
    const cluster = new ReplicationCluster(THREE);
    const { handlers, replication } = cluster.node(0);
    const asked: unknown[] = [];
    Object.assign(replication, {
      refreshLayout: (holder: unknown) => Promise.resolve(void asked.push(holder)),
    });
    const from = cluster.node(2).id;
    const newer = (replication.membership.layout()?.version ?? 0) + 1;
    const read = Promise.resolve(
      handlers.read?.(encodeRead(newer, cluster.key("k"), 0), {
        from,
        timeoutMs: 1_000,
        diesMs: Number.POSITIVE_INFINITY,
      }),
    );
    expect(String(await cluster.failure(read))).toContain("Cannot find layout");
    expect(asked).toEqual([from]);
  });
});

describe("nothing is sent before it is durable", () => {
  test("the fan-out waits for the commit", async () => {
    const cluster = new ReplicationCluster(THREE);
    cluster.node(0).store.autoCommit = false;
    const pending = cluster.node(0).coordinator.put(cluster.putRequest("k", "v"));
    await cluster.clock.run(cluster.clock.monotonicMs() + 100);
    expect(cluster.node(0).sent).toHaveLength(0);
    cluster.node(0).store.commit();
    done(await cluster.settle(pending));
  });

  test("a read of an uncommitted row waits for its commit, here and at a peer", async () => {
    const cluster = new ReplicationCluster(THREE);
    for (const node of cluster.nodes) node.store.autoCommit = false;
    const put = cluster.node(0).coordinator.put(cluster.putRequest("k", "v"));
    let answered = false;
    const reads = [0, 1].map((at) =>
      cluster.node(at).coordinator.get({
        key: cluster.key("k"),
        namespace: cluster.namespace,
        consistency: { count: 3 },
        sloppy: true,
        conflict: "majority",
        timeoutMs: 5_000,
        session: null,
      }),
    );
    void Promise.all(reads).then(() => {
      answered = true;
    });
    await cluster.clock.run(cluster.clock.monotonicMs() + 100);
    expect(answered).toBe(false);
    for (const node of cluster.nodes) {
      node.store.autoCommit = true;
      node.store.commit();
    }
    for (const read of reads) expect(found(await cluster.settle(read)).status).toBe("ok");
    done(await cluster.settle(put));
  });

  test("a full disk is certain: 507, nothing stored, nothing sent, and the dot may be minted again", async () => {
    const cluster = new ReplicationCluster(THREE);
    const { store } = cluster.node(0);
    store.autoCommit = false;
    const pending = cluster.node(0).coordinator.put(cluster.putRequest("k", "v"));
    await cluster.clock.run(cluster.clock.monotonicMs() + 10);
    store.rollback();
    expect(await cluster.settle(pending)).toMatchObject({ status: "disk-full" });
    expect(store.rows.size).toBe(0);
    expect(cluster.node(0).sent).toHaveLength(0);
  });
});

describe("siblings", () => {
  async function twoSiblings(): Promise<ReplicationCluster> {
    const cluster = new ReplicationCluster(THREE);
    const puts = [0, 1].map((at) =>
      cluster.node(at).coordinator.put(cluster.putRequest("k", `v${at}`)),
    );
    for (const put of puts) done(await cluster.settle(put));
    await cluster.clock.run(cluster.clock.monotonicMs() + 100);
    return cluster;
  }

  test("concurrent writers at two coordinators produce two siblings, which each policy resolves its way", async () => {
    const cluster = await twoSiblings();
    const siblings = found(await cluster.get(2, "k", { conflict: "siblings" }));
    expect(texts(siblings)).toEqual(["v0", "v1"]);
    expect(siblings.liveSiblings).toBe(2);
    const latest = found(await cluster.get(2, "k", { conflict: "latest" }));
    const majority = found(await cluster.get(2, "k", { conflict: "majority" }));
    expect(latest.chosen).toHaveLength(1);
    expect(majority.chosen).toHaveLength(1);
    expect(majority.liveSiblings).toBe(2);
    const newest = Math.max(...siblings.chosen.map((sibling) => sibling.stamp));
    expect(latest.chosen[0]?.stamp).toBe(newest);
  });

  test("a response that arrives while values are fetched has no vote: it would seem to lack what it replaced", async () => {
    const cluster = new ReplicationCluster(THREE);
    const [a, b, c] = cluster.nodes.map((node) => node.id);
    const strict = { sloppy: false, consistency: { count: 2 } } as const;
    const unseen = { context: { entries: [], newestStamp: 0 } };
    cluster.drop = (_from, to) => (to === c ? "refuse" : "deliver");
    done(await cluster.put(1, "k", "older", { ...strict, ...unseen }));
    cluster.drop = (_from, to) => (to === a ? "refuse" : "deliver");
    const newer = "newer".repeat(1_000);
    done(await cluster.put(2, "k", newer, { ...strict, ...unseen }));
    const both = cluster.node(1).store.rows.get(cluster.key("k").id)?.record;
    expect(both?.siblings).toHaveLength(2);
    cluster.drop = () => "refuse";
    const seen = { context: { entries: both?.context ?? [], newestStamp: 0 } };
    done(await cluster.put(2, "k", "newest", { ...seen, consistency: { count: 1 } }));
    cluster.drop = () => "deliver";
    expect(b).toBe(cluster.node(1).id);
    // All owners are asked. The third responds after the other two have decided the read.
    Object.assign(cluster.node(0).replication.env.random, { below: () => 0 });
    expect(texts(await cluster.get(0, "k", { consistency: { count: 2 } }))).toEqual([newer]);
  });

  test("25 of them are worth a warning, but not one for each put", async () => {
    const cluster = new ReplicationCluster(["eu"]);
    const warnings: unknown[] = [];
    Object.assign(cluster.node(0).replication.env.logger, {
      warn: (event: string, fields: { siblings: number }) =>
        warnings.push([event, fields.siblings]),
    });
    const unseen = { context: { entries: [], newestStamp: 0 } };
    for (let i = 0; i < 30; i++) done(await cluster.put(0, "k", `v${i}`, unseen));
    expect(warnings).toEqual([["many-siblings", 25]]);
  });

  test("a put with the context of a read resolves them", async () => {
    const cluster = await twoSiblings();
    const read = found(await cluster.get(2, "k", { conflict: "siblings" }));
    const entries = read.record?.context ?? [];
    const put = done(
      await cluster.put(1, "k", "merged", {
        context: { entries, newestStamp: read.chosen[0]?.stamp ?? 0 },
      }),
    );
    expect(put.context).not.toBeNull();
    const after = found(await cluster.get(0, "k", { conflict: "siblings" }));
    expect(texts(after)).toEqual(["merged"]);
  });

  test("the response to a put carries a context only if the put's record had one sibling", async () => {
    const cluster = new ReplicationCluster(THREE);
    const first = done(await cluster.put(0, "k", "a"));
    const stale = { context: first.context };
    done(await cluster.put(0, "k", "b", stale));
    const second = done(await cluster.put(0, "k", "c", stale));
    expect(second.context).toBeNull();
    expect(second.liveSiblings).toBe(2);
  });

  test("two interleaving clients that read before they write never make more than two siblings", async () => {
    const cluster = new ReplicationCluster(THREE);
    const seen: PutDone["context"][] = [null, null];
    for (let i = 0; i < 400; i++) {
      const who = i % 2;
      const put = done(await cluster.put(who, "k", `v${i}`, { context: seen[who] ?? null }));
      expect(put.liveSiblings).toBeLessThanOrEqual(2);
      const read = found(await cluster.get(who, "k", { conflict: "siblings" }));
      expect(read.liveSiblings).toBeLessThanOrEqual(2);
      const entries = read.record?.context ?? [];
      seen[who] = { entries, newestStamp: put.stamp };
    }
  });

  test("a delete is a tombstone that wins over what it covers", async () => {
    const cluster = new ReplicationCluster(THREE);
    done(await cluster.put(0, "k", "v"));
    done(await cluster.put(1, "k", "", { deleted: true, contentType: "" }));
    const read = found(await cluster.get(2, "k"));
    expect(read.chosen).toEqual([]);
    expect(read.record).not.toBeNull();
    expect(read.deletedSiblings).toBe(1);
  });
});

describe("read repair", () => {
  test("an owner that missed a write is sent the merged record after a read has seen it", async () => {
    const cluster = new ReplicationCluster(THREE);
    const behind = cluster.node(2);
    cluster.drop = (_from, to) => (to === behind.id ? "refuse" : "deliver");
    done(await cluster.put(0, "k", "v"));
    expect(behind.store.rows.size).toBe(0);
    cluster.drop = () => "deliver";
    found(await cluster.get(0, "k", { consistency: { level: "all" } }));
    await cluster.settle(cluster.node(0).coordinator.idle());
    const rows = cluster.nodes.map((node) => node.store.rows.get(cluster.key("k").id)?.record);
    expect(rows[2]).toEqual(rows[0]);
  });

  test("a large value is fetched once for the response and repaired in full", async () => {
    const cluster = new ReplicationCluster(THREE);
    const big = "x".repeat(5_000);
    const nearest = cluster.node(0);
    cluster.drop = (_from, to) => (to === nearest.id ? "refuse" : "deliver");
    done(await cluster.put(1, "k", big));
    cluster.drop = () => "deliver";
    // Node 0 asks itself for the data and the others for digests: what they hold is not inlined.
    expect(texts(await cluster.get(0, "k"))).toEqual([big]);
    await cluster.settle(cluster.node(0).coordinator.idle());
    expect(nearest.store.rows.get(cluster.key("k").id)?.record.siblings[0]?.value).toHaveLength(
      5_000,
    );
  });

  test("an unreadable row never counts to R and is repaired", async () => {
    const cluster = new ReplicationCluster(THREE);
    done(await cluster.put(0, "k", "v", { consistency: { level: "all" } }));
    cluster.node(0).store.unreadable.add(cluster.key("k").id);
    cluster.drop = (_from, to) => (to === cluster.node(2).id ? "refuse" : "deliver");
    // Only one trustworthy owner is left: no quorum, rather than a 404.
    expect((await cluster.get(0, "k")).status).toBe("quorum-not-reached");
    cluster.drop = () => "deliver";
    expect(texts(await cluster.get(0, "k"))).toEqual(["v"]);
    await cluster.settle(cluster.node(0).coordinator.idle());
    expect(cluster.node(0).store.unreadable.size).toBe(0);
  });

  // Found by the simulator (seed 27): the blind put made the row readable again. A strict read of it and of the third
  // owner then missed the first write, which two of three had acknowledged.
  test("a row written over an unreadable one does not count until it is rebuilt", async () => {
    const cluster = new ReplicationCluster(THREE);
    cluster.drop = (_from, to) => (to === cluster.node(2).id ? "refuse" : "deliver");
    done(await cluster.put(0, "k", "first"));
    cluster.node(0).store.unreadable.add(cluster.key("k").id);
    cluster.drop = () => "refuse";
    done(await cluster.put(0, "k", "second", { consistency: { level: "one" } }));
    expect(cluster.node(0).store.unreadable.size).toBe(0);
    cluster.drop = (_from, to) => (to === cluster.node(1).id ? "refuse" : "deliver");
    expect((await cluster.get(0, "k")).status).toBe("quorum-not-reached");
    cluster.drop = () => "deliver";
    await cluster.settle(recoveryWorker(cluster.node(0).replication).step());
    cluster.drop = (_from, to) => (to === cluster.node(1).id ? "refuse" : "deliver");
    expect(texts(await cluster.get(0, "k", { conflict: "siblings" })).sort()).toEqual([
      "first",
      "second",
    ]);
  });

  // Found by the simulator (seed 66): reads from all owners were refused for ever.
  test("an unreadable row that no other owner holds becomes absent", async () => {
    const cluster = new ReplicationCluster(THREE);
    cluster.drop = () => "refuse";
    await cluster.put(0, "k", "never acknowledged");
    cluster.node(0).store.unreadable.add(cluster.key("k").id);
    cluster.drop = () => "deliver";
    const all = { consistency: { level: "all" } } as const;
    expect((await cluster.get(0, "k", all)).status).toBe("quorum-not-reached");
    await cluster.settle(recoveryWorker(cluster.node(0).replication).step());
    expect(texts(await cluster.get(0, "k", all))).toEqual([]);
  });

  test("the last copy of a row is kept, though it cannot be read", async () => {
    const cluster = new ReplicationCluster(["eu"]);
    done(await cluster.put(0, "k", "v"));
    const { replication, store } = cluster.node(0);
    store.unreadable.add(cluster.key("k").id);
    expect((await cluster.get(0, "k")).status).toBe("quorum-not-reached");
    await cluster.settle(recoveryWorker(replication).step());
    expect(store.rows.size).toBe(1);
    store.unreadable.clear();
    expect(texts(await cluster.get(0, "k"))).toEqual(["v"]);
  });

  test("a hint that is rolled back by the mark's commit is in no put", () => {
    const cluster = new ReplicationCluster(THREE);
    const { store } = cluster.node(0);
    const key = cluster.key("k");
    const dot = dotOf(9, 1, 1);
    const hinted = { context: [dot], siblings: [siblingOf(dot)] };
    const sideTable = hintSideTable(cluster.node(1).id);
    const sequence = store.setSideRow(sideTable, key, hinted, null, new Uint8Array(0));
    store.unreadable.add(key.id);
    const replica = new Replica({
      store,
      clock: cluster.node(0).replication.clock,
      hasher: cluster.node(0).replication.env.hasher,
      beforeOverwrite: () => void store.dropSideRow([{ sideTable, key, sequence }]),
    });
    const put = replica.coordinate({ ...cluster.putRequest("k", "v"), writeQuorum: 2 });
    if (put.status !== "written") throw new Error(put.status);
    expect(put.record).toEqual({ context: [put.sibling.dot], siblings: [put.sibling] });
  });

  test("a row is still rebuilding after a restart", () => {
    const cluster = new ReplicationCluster(THREE);
    const { replication } = cluster.node(0);
    const again = () =>
      new RebuildState({
        meta: replication.store.meta,
        logger: replication.env.logger,
        hasher: replication.env.hasher,
        self: replication.self,
        forgotten: false,
      });
    const key = cluster.key("k/\u00e9");
    again().beforeOverwrite(key);
    expect(again().ofRow(key)).toBe(true);
    expect(again().ofRow(cluster.key("other"))).toBe(false);
    again().heardRow(key, 0, { others: 2, needed: 2, answered: 1, heard: 1, trusted: 1 });
    expect(again().ofRow(key)).toBe(true);
    again().heardRow(key, 0, { others: 2, needed: 2, answered: 2, heard: 2, trusted: 2 });
    expect(again().ofRow(key)).toBe(false);
  });

  // Found by the simulator (seed 449 of its second version): the row was lost again while owners were being asked, and
  // one of them had responded before it acknowledged a write together with this node.
  test("responses from before the row was lost again do not end its rebuild", () => {
    const cluster = new ReplicationCluster(THREE);
    const { rebuild } = cluster.node(0).replication;
    const key = cluster.key("k");
    rebuild.noteUnreadable(key);
    rebuild.beforeOverwrite(key);
    const first = rebuild.rows[0]?.lossNumber ?? -1;
    rebuild.noteUnreadable(key);
    rebuild.noteUnreadable(key);
    const all = { answered: 2, heard: 2, trusted: 2 };
    expect(rebuild.heardRow(key, first, { others: 2, needed: 2, ...all })).toBe("goes-on");
    const second = rebuild.rows[0]?.lossNumber ?? -1;
    rebuild.beforeOverwrite(key);
    expect(rebuild.heardRow(key, second, { others: 2, needed: 2, ...all })).toBe("trusted");
    expect(rebuild.ofRow(key)).toBe(false);
  });
});

describe("conditional writes", () => {
  test("If-None-Match * creates once", async () => {
    const cluster = new ReplicationCluster(THREE);
    const create = { ifNoneMatch: { any: true } } as const;
    const put = done(await cluster.put(0, "k", "v", create));
    expect(await cluster.put(1, "k", "w", create)).toEqual({
      status: "precondition-failed",
      etag: put.etag,
    });
  });

  test("two owners that cannot reach each other leave two siblings: neither replaces what it has not seen", async () => {
    const cluster = new ReplicationCluster(THREE);
    const third = cluster.node(2).id;
    cluster.drop = (_from, to, kind) =>
      kind === "forward" || (kind === "read" && to !== third) ? "refuse" : "deliver";
    const create = { ifNoneMatch: { any: true } } as const;
    const puts = ["a", "b"].map((value, i) =>
      cluster.node(i).coordinator.put(cluster.putRequest("k", value, create)),
    );
    for (const put of puts) done(await cluster.settle(put));
    expect(texts(await cluster.get(1, "k", { conflict: "siblings" }))).toEqual(["a", "b"]);
  });

  test("the winner is newer than a tombstone that only its read has seen", async () => {
    const cluster = new ReplicationCluster(THREE);
    const [judge, other] = [cluster.node(0), cluster.node(1)];
    cluster.drop = (_from, to, kind) => (kind !== "read" && to === judge.id ? "refuse" : "deliver");
    const ahead = { entries: [], newestStamp: (cluster.clock.wallMs() + 500) * 1000 };
    const deletion = { deleted: true, contentType: "", context: ahead };
    const tombstone = done(await cluster.put(cluster.nodes.indexOf(other), "k", "", deletion));
    const create = {
      ifNoneMatch: { any: true },
      context: { entries: [], newestStamp: 0 },
    } as const;
    const put = judge.coordinator.coordinateForwarded(cluster.putRequest("k", "v", create), false);
    expect(done(await cluster.settle(put)).stamp).toBeGreaterThan(tombstone.stamp);
    expect(texts(await cluster.get(1, "k"))).toEqual(["v"]);
  });

  test("a node that is no owner any more when the condition has been read writes nothing", async () => {
    const cluster = new ReplicationCluster(THREE);
    const { coordinator, store } = cluster.node(0);
    const ring = new RebalancingRing(cluster);
    const create = { ifNoneMatch: { any: true }, consistency: { level: "one" } } as const;
    const put = coordinator.put(cluster.putRequest("k", "v", create));
    ring.give([1]);
    expect(await cluster.settle(put)).toMatchObject({ status: "ok", acks: { of: 1 } });
    expect(store.rows.size).toBe(0);
  });

  test("If-Match uses the context of the read it was decided by", async () => {
    const cluster = new ReplicationCluster(THREE);
    const put = done(await cluster.put(0, "k", "v"));
    const swapped = done(await cluster.put(1, "k", "w", { ifMatch: { tags: [put.etag] } }));
    expect(swapped.context).not.toBeNull();
    expect(await cluster.put(2, "k", "x", { ifMatch: { tags: [put.etag] } })).toEqual({
      status: "precondition-failed",
      etag: swapped.etag,
    });
  });
});

describe("idempotency", () => {
  test("a repeat gets the tag of what was stored the first time, not of what it asks for", async () => {
    const cluster = new ReplicationCluster(THREE);
    const once = { idempotencyKey: "i".repeat(16), bodyDigest: "b".repeat(16) };
    const first = done(await cluster.put(0, "k", "v", { ...once, expiresAtMs: 4e12 }));
    const again = done(await cluster.put(0, "k", "v", { ...once, expiresAtMs: 4e12 + 1_000 }));
    expect(again.etag).toBe(first.etag);
    expect(again.dot).toEqual(first.dot);
  });

  test("a repeat is not judged by a condition that its first attempt has made untrue", async () => {
    const cluster = new ReplicationCluster(THREE);
    const id = { idempotencyKey: "0123456789abcdef", bodyDigest: "fedcba9876543210" };
    const create = { ...id, ifNoneMatch: { any: true } } as const;
    const first = done(await cluster.put(0, "k", "v", create));
    const again = done(await cluster.put(0, "k", "v", create));
    expect(again.dot).toEqual(first.dot);
    const other = { ...create, idempotencyKey: "another key, yes" };
    expect((await cluster.put(0, "k", "v", other)).status).toBe("precondition-failed");
  });

  test("a repeated key gets the first response, and a different body is refused", async () => {
    const cluster = new ReplicationCluster(THREE);
    const id = { idempotencyKey: "0123456789abcdef", bodyDigest: "fedcba9876543210" };
    const first = done(await cluster.put(0, "k", "v", id));
    const again = done(await cluster.put(0, "k", "v", id));
    expect(again.dot).toEqual(first.dot);
    const other = { ...id, bodyDigest: "0000000000000000" };
    expect(await cluster.put(0, "k", "w", other)).toEqual({ status: "idempotency-mismatch" });
  });
});
