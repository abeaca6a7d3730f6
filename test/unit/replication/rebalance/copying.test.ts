import { beforeEach, describe, expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { partitionOf } from "../../../../src/core/base/key.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { localRead } from "../../../../src/replication/get/local-read.ts";
import { createShardTransfer } from "../../../../src/replication/rebalance/shard-transfer.ts";
import { NewShards } from "../../../../src/replication/replica/new-shards.ts";
import { decodeShardPages } from "../../../../src/replication/transfer/shard-rows.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

let c: ReplicationCluster;
let ring: RebalancingRing;

/** Four nodes. The first three own everything. */
beforeEach(() => {
  c = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
});

/** Starts moving all shards to the nodes with these indexes. Returns the rebalance round's id. */
function beginRound(next: readonly number[] = [1, 2, 3], policies?: readonly string[]): number {
  ring.begin(next, policies);
  ring.adopt();
  return ring.document.version;
}

/** Runs one step of the node's copier. Returns the last rebalance round that it has fully copied. */
async function copy(node: FakeNode): Promise<number> {
  for (const worker of node.shardTransfer.workers) {
    if (worker.name === "copier") await c.settle(worker.step(), 600_000);
  }
  return node.shardTransfer.worker.work().copied;
}

/** The node receives only what it requests itself. */
function isolate(index: number): void {
  c.drop = (_, to, kind) => (to === c.node(index).id && kind === "write" ? "refuse" : "deliver");
}

const holds = (index: number, key: string) => c.node(index).store.rows.has(c.key(key).id);

describe("a node that is to own shards", () => {
  test("has copied once it holds all rows of enough current owners", async () => {
    for (let i = 0; i < 40; i++) await c.put(i % 3, `k${i}`, `value ${i}`);
    const round = beginRound();
    expect(c.node(3).shardTransfer.worker.work().copied).toBe(0);
    expect(await copy(c.node(3))).toBe(round);
    expect(c.node(3).store.rows.size).toBe(40);
    const { shardsToCopy, shardsCopied, keysCopied } = c.node(3).shardTransfer.worker.work();
    expect([shardsToCopy, shardsCopied, keysCopied]).toEqual([16, 16, 40]);
  });

  test("asks two of three: one alone may have missed what a majority has acknowledged", async () => {
    isolate(0);
    await c.put(1, "k", "v", { sloppy: false });
    const round = beginRound();
    c.drop = (_, to) => (to === c.node(0).id ? "deliver" : "refuse");
    expect(await copy(c.node(3))).toBe(0);
    expect(c.node(3).shardTransfer.worker.work().waitsFor).toEqual([c.node(1).id, c.node(2).id]);
    c.drop = (_, to) => (to === c.node(2).id ? "refuse" : "deliver");
    expect(await copy(c.node(3))).toBe(round);
    expect(holds(3, "k")).toBe(true);
  });

  test("does not count a source that is rebuilding or has an unreadable row", async () => {
    await c.put(0, "k", "v", { consistency: { level: "all" } });
    const round = beginRound();
    c.node(0).store.unreadable.add(c.key("k").id);
    c.node(1).replication.rebuild.begin();
    expect(await copy(c.node(3))).toBe(0);
    c.node(0).store.unreadable.clear();
    c.node(0).replication.rebuild.forgetRow(c.key("k"));
    expect(await copy(c.node(3))).toBe(round);
  });

  test("does not count a read before, and does so afterwards", async () => {
    await c.put(0, "k", "v");
    const round = beginRound();
    const counts = async () => (await localRead(c.node(3).replication, c.key("k"))).counts;
    expect(await counts()).toBe(false);
    expect(await copy(c.node(3))).toBe(round);
    expect(await counts()).toBe(true);
    expect((await localRead(c.node(2).replication, c.key("k"))).counts).toBe(true);
  });

  test("has to copy again in another rebalance round", async () => {
    expect(await copy(c.node(3))).toBe(0);
    const first = beginRound();
    expect(await copy(c.node(3))).toBe(first);
    ring.giveUp();
    ring.adopt();
    isolate(3);
    await c.put(0, "k", "v");
    const second = beginRound();
    expect(c.node(3).shardTransfer.worker.work().copied).not.toBe(second);
    expect((await localRead(c.node(3).replication, c.key("k"))).counts).toBe(false);
    expect(await copy(c.node(3))).toBe(second);
    expect(holds(3, "k")).toBe(true);
  });

  test("continues when a policy and its shards were deleted with its last namespace", async () => {
    const { policies, assignments, namespaces } = ring.document;
    const other = { policies: { ...policies, other: { n: 3 } } };
    ring.decideOther({
      ...other,
      assignments: { ...assignments, other: assignments["default"] ?? [] },
    });
    const round = beginRound([1, 2, 3], ["default", "other"]);
    c.drop = () => "refuse";
    expect(await copy(c.node(3))).toBe(0);
    c.drop = () => "deliver";
    const { change } = ring.document;
    if (change?.round === undefined || change.round === null) throw new Error("no wave");
    const next = { default: change.round.next["default"] ?? new Map() };
    ring.decideOther({
      policies,
      assignments,
      namespaces,
      change: { ...change, round: { ...change.round, next } },
    });
    ring.adopt();
    expect(await copy(c.node(3))).toBe(round);
  });

  test("remembers across a restart that it has copied", async () => {
    const round = beginRound();
    await copy(c.node(3));
    const { id, store } = c.node(3);
    const restarted = new NewShards(store.meta, id);
    expect(restarted.copied).toBe(round);
    expect(restarted.lacksAny(ring.layout)).toBe(false);
  });

  test("also fetches the reap horizons of its sources", async () => {
    const round = beginRound();
    const { replication: r, trees } = c.node(3);
    const heard: string[] = [];
    let responses = false;
    const { worker, workers } = createShardTransfer({
      r,
      trees,
      keyId: c.digestKeyId,
      isStopping: () => false,
      syncHorizons: (_, peer) => {
        heard.push(peer);
        return Promise.resolve(responses);
      },
    });
    const tryOnce = () => c.settle(Promise.all(workers.map((one) => one.step())));
    await tryOnce();
    expect(worker.work().copied).toBe(0);
    expect(new Set(heard).size).toBe(3);
    responses = true;
    await tryOnce();
    expect(worker.work().copied).toBe(round);
  });

  test("copies from owners that have another first secret", async () => {
    await c.put(0, "k", "v");
    const round = beginRound();
    const { replication: r, trees } = c.node(3);
    const { worker, workers } = createShardTransfer({
      r,
      trees,
      keyId: "key-2",
      isStopping: () => false,
      syncHorizons: () => Promise.resolve(true),
    });
    await c.settle(Promise.all(workers.map((one) => one.step())));
    expect(worker.work().copied).toBe(round);
    expect(holds(3, "k")).toBe(true);
  });

  test("gets a shard page by page", async () => {
    const keys = Array.from({ length: 20_000 }, (_, i) => c.key(`k${i}`))
      .filter((key) => partitionOf(key.hash, ring.layout.partitions) === 3)
      .slice(0, 1_100);
    await c.put(0, "one", "v");
    const one = c.node(0).store.read(c.key("one"));
    if (one.state !== "record") throw new Error("not written");
    for (const key of keys)
      for (const i of [0, 1, 2]) c.node(i).replication.replica.merge(key, one.record);
    const round = beginRound();
    expect(await copy(c.node(3))).toBe(round);
    expect(keys.every((key) => c.node(3).store.rows.has(key.id))).toBe(true);
    expect(c.node(3).sent.filter(({ kind }) => kind === "unitRows").length).toBeGreaterThan(6);
  });
});

describe("a node that cannot copy", () => {
  const causes = (): unknown =>
    c
      .node(3)
      .shardTransfer.worker.work()
      .obstacles.map(({ cause, peer }) => [cause, peer]);

  beforeEach(async () => {
    ring.give([0]);
    await c.put(0, "k", "v");
    beginRound([3]);
  });

  test.each([
    ["other-secret", new PeerError("refused", "other_key", "Another secret")],
    ["refused", new PeerError("refused", "overloaded", "Too many")],
    ["no-response", new PeerError("timeout", "timeout", "No response")],
  ])("reports %s, until it can", async (cause, error) => {
    const { handlers, id } = c.node(0);
    const { treePull } = handlers;
    const refuse = () => Promise.reject(error);
    Object.assign(handlers, { rowRun: refuse, treePull: refuse });
    await copy(c.node(3));
    expect(causes()).toEqual([[cause, id]]);
    Object.assign(handlers, { treePull });
    await copy(c.node(3));
    await c.settle(sleep(c.clock, 1_000));
    expect(causes()).toEqual([]);
  });

  test("reports rows that do not arrive", async () => {
    delete c.node(0).handlers.rowRun;
    Object.assign(c.node(0).handlers, { treePull: () => Promise.resolve([null]) });
    await copy(c.node(3));
    expect(causes()).toEqual([["rows-missing", c.node(0).id]]);
  });

  test("reports that the source is rebuilding, or that it is itself", async () => {
    ring.giveUp();
    ring.give([0, 1, 2]);
    beginRound();
    for (const i of [0, 1]) c.node(i).replication.rebuild.begin();
    await copy(c.node(3));
    expect(causes()).toEqual([0, 1].map((i) => ["rebuilding", c.node(i).id]));
    c.node(3).replication.rebuild.begin();
    expect(causes()).toEqual([["rebuilding", null]]);
  });

  test("reports its full disk", async () => {
    c.node(3).replication.replica.merge = () => {
      throw new DiskFullError("no space");
    };
    await copy(c.node(3));
    expect(causes()).toEqual([["disk-full", null]]);
  });

  test("reports its rate limit, and continues when that is raised", async () => {
    const { worker, workers } = c.node(3).shardTransfer;
    worker.setCopyRate(1);
    const step = Promise.all(workers.map((one) => one.step()));
    await c.settle(sleep(c.clock, 10_000));
    expect(causes()).toEqual([["rate-limit", null]]);
    worker.setCopyRate(1_000_000);
    await c.settle(step, 10_000);
    expect(holds(3, "k")).toBe(true);
  });
});

test("an owner that stays proves by one other that it lacks nothing", async () => {
  isolate(1);
  await c.put(0, "k", "v", { sloppy: false });
  c.drop = () => "deliver";
  const round = beginRound();
  expect(holds(1, "k")).toBe(false);
  expect(await copy(c.node(1))).toBe(round);
  expect(holds(1, "k")).toBe(true);
});

test("leaves with equal sums are not listed", async () => {
  const everywhere = { consistency: { level: "all" } } as const;
  for (let i = 0; i < 20; i++) await c.put(0, `k${i}`, "v", everywhere);
  for (const { trees } of c.nodes) while (trees.step(1_000));
  const round = beginRound();
  const told: number[] = [];
  const { unitRows } = c.node(0).handlers;
  Object.assign(c.node(0).handlers, {
    unitRows: async (...args: Parameters<NonNullable<typeof unitRows>>) => {
      const response = await unitRows?.(...args);
      for (const { rows } of decodeShardPages(response ?? [], 32)) told.push(rows.length);
      return response;
    },
  });
  expect(await copy(c.node(1))).toBe(round);
  expect(told.length).toBeGreaterThan(0);
  expect(told.every((rows) => rows === 0)).toBe(true);
});

describe("with a single copy", () => {
  test("the owner that stays repairs silent corruption before the other copy is dropped", async () => {
    ring.give([0, 1]);
    await c.put(0, "k", "v");
    for (const node of c.nodes) while (node.trees.step(1_000));
    c.node(0).store.unreadable.add(c.key("k").id);
    const round = beginRound([0]);
    expect(await copy(c.node(0))).toBe(round);
    expect(c.node(0).store.read(c.key("k")).state).toBe("record");
  });

  test("the owner that stays does not wait for one that is down", async () => {
    ring.give([0, 1]);
    c.down.add(c.node(1).id);
    const round = beginRound([0]);
    expect(await copy(c.node(0))).toBe(round);
  });

  test("a row that was rewritten after damage moves with its shard", async () => {
    ring.give([0]);
    await c.put(0, "k", "v");
    c.node(0).store.unreadable.add(c.key("k").id);
    await c.put(0, "k", "w");
    const round = beginRound([1]);
    expect(await copy(c.node(1))).toBe(round);
    expect(holds(1, "k")).toBe(true);
  });
});
