import { describe, expect, test } from "bun:test";
import { bytesToHex } from "../../../../src/core/base/bytes.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { makeKey } from "../../../../src/core/base/key.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS } from "../../../../src/core/base/limits.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { encodeBody, encodeHead } from "../../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { AntiEntropy } from "../../../../src/replication/anti-entropy/anti-entropy.ts";
import {
  decodeRootsResponse,
  encodeRoots,
} from "../../../../src/replication/anti-entropy/exchange-messages.ts";
import type { RoundParts } from "../../../../src/replication/anti-entropy/round-parts.ts";
import { rowsOfRange } from "../../../../src/replication/anti-entropy/tree-ranges.ts";
import { exchangeRecords } from "../../../../src/replication/transfer/exchange-records.ts";
import { encodePush } from "../../../../src/replication/transfer/record-messages.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { withNamespace } from "../../../support/layout-at-once.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";
import {
  type FakeNode,
  fillDisk,
  ReplicationCluster,
} from "../../../support/replication-cluster.ts";
import { recordOf } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const REGIONS = ["eu", "eu", "eu"];

function clusterOf(nodes: number, copies = nodes): ReplicationCluster {
  const cluster = new ReplicationCluster(REGIONS.slice(0, nodes), copies);
  return cluster;
}

function buildTrees(cluster: ReplicationCluster): void {
  for (const node of cluster.nodes) while (node.trees.step(100));
}

/** Each number, in base 36 after `k`, falls into the same leaf at sixteen partitions. Found by brute force. */
const KEYS_OF_ONE_LEAF = (
  "0 1xfg 2f5n 2f6k 2ofq 3b4l 464k 4acb 4nkq 4pcg 4wh3 552z 5atn 5g57 5mhk 5tce 5um3 5v14 63te " +
  "6m7v 6s87 6uyk 70a7 70e6 74bv 7eym 7g8o 7m2h 7qq0 7vlf 94z4 9d57 9rub a9o5 ae6p aswt at08 " +
  "bnld c558 caww cgv7 cpow cts3 cu3x cwiw d5b9 dpra e4od enrw fhed fksk fycz geb3 hasi hi8o " +
  "hnu0 i360 i39j i81k iczh iih4 inzk ioer j35g jehq jf9f jkju jrc4 kyt7 l4kq m27k m9qi mksh " +
  "mty3 n4w2 nhei nm4k npxa nzg9 obdm"
)
  .split(" ")
  .map((digits) => Number.parseInt(digits, 36));

let counter = 0;
/** Writes a row to one node only, as if the others had missed it. */
function writeAt(cluster: ReplicationCluster, at: number, text: string, value = "v"): CausalRecord {
  const record = recordOf(hasher, ++counter, value);
  cluster.node(at).store.write(cluster.key(text), record, null);
  return record;
}

function writeEverywhere(cluster: ReplicationCluster, text: string): void {
  const record = recordOf(hasher, ++counter, "v");
  for (const node of cluster.nodes) node.store.write(cluster.key(text), record, null);
}

/** Ends the commit batch, so that earlier writes are durable. */
function commit(cluster: ReplicationCluster): void {
  for (const node of cluster.nodes) node.store.commit();
}

function rowsOf(node: FakeNode): string[] {
  return [...node.store.rows.values()]
    .map(
      ({ key, record }) =>
        `${key.id} ${bytesToHex(encodeHead(record))} ${bytesToHex(encodeBody(record))}`,
    )
    .sort();
}

function round(
  cluster: ReplicationCluster,
  from: number,
  to: number,
): Promise<number | "busy" | "failed"> {
  const { replication, antiEntropy } = cluster.node(from);
  const layout = replication.membership.layout();
  if (layout === undefined) throw new Error("no layout");
  return cluster.settle(antiEntropy.roundWith(cluster.node(to).id as NodeId, layout), 600_000);
}

/** Two keys for which `of` returns the same value. */
function neighbours(of: (text: string) => string): [string, string] {
  const seen = new Map<string, string>();
  for (let i = 0; ; i++) {
    const text = `n${i}`;
    const before = seen.get(of(text));
    if (before !== undefined) return [before, text];
    seen.set(of(text), text);
  }
}

function kindsSent(cluster: ReplicationCluster, at: number): string[] {
  return cluster.node(at).sent.map((message) => message.kind);
}

// A node with a full disk keeps its old layout under the version of the one that it cannot store.
describe("another layout under the same version", () => {
  function follow(cluster: ReplicationCluster, change: (now: LayoutDocument) => LayoutDocument) {
    const { membership } = cluster.node(0).replication;
    const now = membership.layout()?.document;
    if (now === undefined) throw new Error("no layout");
    const next = compileLayout({ ...change(now), version: now.version });
    Object.assign(membership, { layout: () => next });
  }

  test("brings the owners of a new placement policy into the rounds", async () => {
    const cluster = clusterOf(2, 1);
    buildTrees(cluster);
    const worker = cluster.node(0).antiEntropy.worker();
    await cluster.settle(worker.step());
    expect(kindsSent(cluster, 0)).toEqual([]);
    follow(cluster, (now) => {
      const created = withNamespace(now, "shop", { n: 2 }, "");
      if (created.status !== "next") throw new Error(created.status);
      return created.document;
    });
    await cluster.settle(worker.step());
    expect(kindsSent(cluster, 0)).toEqual(["treeRoots"]);
  });

  test("does not abort a round at rows of a namespace that the peer could not store", async () => {
    const cluster = clusterOf(2);
    follow(cluster, (now) => {
      const created = withNamespace(now, "shop", { name: "default" }, "");
      if (created.status !== "next") throw new Error(created.status);
      return created.document;
    });
    const shop = cluster.node(0).replication.membership.layout()?.namespaceByName("shop");
    if (shop === undefined) throw new Error("no namespace");
    for (let i = 0; i < 300; i++) {
      const key = makeKey(hasher, shop.id, `mine-${i}`);
      cluster.node(0).store.write(key, recordOf(hasher, ++counter, "v"), null);
      writeAt(cluster, 1, `theirs-${i}`);
    }
    commit(cluster);
    buildTrees(cluster);
    expect(await round(cluster, 0, 1)).toBe(300);
    expect(cluster.node(1).store.rows.size).toBe(300);
  });

  test("takes the rows of a deleted namespace out of the trees", () => {
    const cluster = clusterOf(1);
    writeAt(cluster, 0, "k");
    commit(cluster);
    buildTrees(cluster);
    const { trees } = cluster.node(0);
    const rootsOf = () => Array.from({ length: 16 }, (_, p) => trees.root("default", p));
    expect(rootsOf().some(({ w0 }) => w0 !== 0)).toBe(true);
    follow(cluster, (now) => ({ ...now, namespaces: [] }));
    buildTrees(cluster);
    expect(rootsOf().some(({ w0 }) => w0 !== 0)).toBe(false);
  });
});

describe("a round of anti-entropy", () => {
  test("between equal owners is one message", async () => {
    const cluster = clusterOf(3);
    for (let i = 0; i < 50; i++) writeEverywhere(cluster, `k${i}`);
    commit(cluster);
    buildTrees(cluster);
    expect(await round(cluster, 0, 1)).toBe(0);
    expect(kindsSent(cluster, 0)).toEqual(["treeRoots"]);
  });

  test("gives each side what it lacks, and sends nothing to other nodes", async () => {
    const cluster = clusterOf(3);
    for (let i = 0; i < 200; i++) writeEverywhere(cluster, `k${i}`);
    for (let i = 0; i < 20; i++) writeAt(cluster, i % 2, `only-${i}`);
    commit(cluster);
    buildTrees(cluster);
    expect(await round(cluster, 0, 1)).toBe(20);
    expect(rowsOf(cluster.node(0))).toEqual(rowsOf(cluster.node(1)));
    expect(rowsOf(cluster.node(0)).length).toBe(220);
    expect(rowsOf(cluster.node(2)).length).toBe(200);
    expect(await round(cluster, 0, 1)).toBe(0);
    expect(cluster.node(0).antiEntropy.figures).toMatchObject({ rounds: 2, roundsFailed: 0 });
  });

  test("sends nothing after a message fails, and waits for those in flight", async () => {
    const cluster = clusterOf(2);
    for (let i = 0; i < 1_000; i++) writeEverywhere(cluster, `k${i}`);
    for (let i = 0; i < 100; i++) writeAt(cluster, 0, `only-${i}`);
    commit(cluster);
    buildTrees(cluster);
    let rowMessages = 0;
    cluster.drop = (_from, _to, kind) => {
      if (kind !== "treeRows" && kind !== "treePush") return "deliver";
      rowMessages++;
      return rowMessages === 1 ? "refuse" : "silence";
    };
    const beganMs = cluster.clock.monotonicMs();
    expect(await round(cluster, 0, 1)).toBe("failed");
    expect(rowMessages).toBeGreaterThan(1);
    expect(rowMessages).toBeLessThanOrEqual(4);
    expect(cluster.clock.monotonicMs() - beganMs).toBeGreaterThanOrEqual(
      REQUEST_TIMEOUT_DEFAULT_MS,
    );
    const before = rowMessages;
    await cluster.clock.run(cluster.clock.monotonicMs() + 60_000);
    expect(rowMessages).toBe(before);
    cluster.drop = () => "deliver";
    expect(await round(cluster, 0, 1)).toBe(100);
  });

  test("still pulls from a peer whose disk is full", async () => {
    const cluster = clusterOf(2);
    for (let i = 0; i < 6_000; i++) writeEverywhere(cluster, `k${i}`);
    for (let i = 0; i < 300; i++) writeAt(cluster, 0, `mine-${i}`);
    for (let i = 0; i < 300; i++) writeAt(cluster, 1, `theirs-${i}`);
    commit(cluster);
    buildTrees(cluster);
    const [one, full] = [cluster.node(0), cluster.node(1)];
    fillDisk(full);
    let reads = 0;
    const read = one.store.read.bind(one.store);
    one.store.read = (key) => {
      if (key.text.startsWith("mine-")) reads++;
      return read(key);
    };
    expect(await round(cluster, 0, 1)).toBe(300);
    expect(reads).toBeLessThan(200);
    expect([one.store.rows.size, full.store.rows.size]).toEqual([6_600, 6_300]);
    // At most one push per task reaches the full disk.
    expect(kindsSent(cluster, 0).filter((kind) => kind === "treePush").length).toBeLessThan(9);
  });

  test("learns how many pushed records fitted, and gets disk_full only if none did", async () => {
    const cluster = clusterOf(2);
    buildTrees(cluster);
    const full = cluster.node(1);
    const write = full.store.write.bind(full.store);
    let space = 2;
    full.store.write = (...row) => {
      if (space-- <= 0) throw new DiskFullError("full");
      const sequence = write(...row);
      full.store.commit();
      return sequence;
    };
    const { channel, env, membership } = cluster.node(0).replication;
    const layoutVersion = membership.layout()?.version ?? 0;
    const push = (...texts: string[]) => {
      const records = texts.map((text) => ({
        key: cluster.key(text),
        record: recordOf(env.hasher, ++counter, "v"),
      }));
      const fields = encodePush({ layoutVersion, keyId: cluster.digestKeyId }, records);
      const options = { timeoutMs: 1_000, queue: "batch" } as const;
      return cluster.settle(channel.send(full.id, MESSAGES.treePush, fields, options));
    };
    expect(await push("a", "b", "c")).toEqual([2]);
    await expect(push("c", "d")).rejects.toMatchObject({ code: "disk_full" });
  });

  test("merges concurrent records into siblings", async () => {
    const cluster = clusterOf(2);
    for (let i = 0; i < 10; i++) {
      cluster.drop = (from) => (from === cluster.node(0).id ? "refuse" : "deliver");
      await cluster.put(0, `k${i}`, "left", { consistency: { count: 1 } });
      cluster.drop = () => "refuse";
      await cluster.put(1, `k${i}`, "right", { consistency: { count: 1 } });
    }
    cluster.drop = () => "deliver";
    buildTrees(cluster);
    expect(await round(cluster, 0, 1)).toBeGreaterThan(0);
    expect(rowsOf(cluster.node(0))).toEqual(rowsOf(cluster.node(1)));
    for (const node of cluster.nodes) {
      const merged = node.store.read(cluster.key("k3"));
      expect(merged.state === "record" && merged.record.siblings.length).toBe(2);
    }
  });

  test("pulls what is newer there and does not send it back", async () => {
    const cluster = clusterOf(2);
    writeEverywhere(cluster, "k");
    commit(cluster);
    cluster.drop = () => "refuse";
    await cluster.put(1, "k", "newer", { consistency: { count: 1 } });
    cluster.drop = () => "deliver";
    expect(rowsOf(cluster.node(0))).not.toEqual(rowsOf(cluster.node(1)));
    cluster.node(0).sent.length = 0;
    buildTrees(cluster);
    await round(cluster, 0, 1);
    expect(rowsOf(cluster.node(0))).toEqual(rowsOf(cluster.node(1)));
    expect(kindsSent(cluster, 0)).not.toContain("treePush");
  });

  test("ignores a write that was only in flight", async () => {
    const cluster = clusterOf(2);
    for (let i = 0; i < 50; i++) writeEverywhere(cluster, `k${i}`);
    commit(cluster);
    buildTrees(cluster);
    const record = writeAt(cluster, 0, "late");
    commit(cluster);
    cluster.clock.after(200, () => {
      cluster.node(1).store.write(cluster.key("late"), record, null);
      cluster.node(1).store.commit();
    });
    expect(await round(cluster, 0, 1)).toBe(0);
    expect(kindsSent(cluster, 0)).toEqual(["treeRoots", "treeSums", "treeSums", "treeSums"]);
  });

  test("ignores a leaf that differs only in the second comparison", async () => {
    const cluster = clusterOf(2);
    const { shape } = cluster.node(0).trees;
    if (shape === null) throw new Error("no shape");
    const groupOf = (text: string): string => {
      const { hash } = cluster.key(text);
      return `${shape.partitionOf(hash)}/${Math.floor(shape.leafOf(hash) / shape.fanOut)}`;
    };
    const [one, other] = neighbours((text) => groupOf(text));
    buildTrees(cluster);
    const record = writeAt(cluster, 0, one);
    commit(cluster);
    cluster.clock.after(200, () => {
      cluster.node(1).store.write(cluster.key(one), record, null);
      writeAt(cluster, 0, other);
      commit(cluster);
    });
    expect(await round(cluster, 0, 1)).toBe(0);
    expect(await round(cluster, 0, 1)).toBe(1);
  });

  test("continues after a truncated response", async () => {
    const cluster = clusterOf(2);
    for (let i = 0; i < 4500; i++) writeAt(cluster, 1, `k${i}`);
    commit(cluster);
    buildTrees(cluster);
    // One response lists at most 4,096 keys. The rest of its last shard is left to the next round.
    const first = await round(cluster, 0, 1);
    expect(first).toBeGreaterThan(4096);
    expect(await round(cluster, 0, 1)).toBe(4500 - Number(first));
  });

  test("reveals no row before it is durable, on either side", async () => {
    for (const [writer, asker] of [
      [0, 0],
      [1, 0],
    ] as const) {
      const cluster = clusterOf(2);
      buildTrees(cluster);
      const { store } = cluster.node(writer);
      store.autoCommit = false;
      writeAt(cluster, writer, "uncommitted");
      const running = round(cluster, asker, 1 - asker).catch(() => "stuck");
      cluster.clock.after(100, () => store.rollback());
      expect(await running).toBe(0);
      // The final comparison did not include the row.
      expect(kindsSent(cluster, asker)).toEqual(["treeRoots"]);
      expect(cluster.nodes.map((node) => node.store.rows.size)).toEqual([0, 0]);
    }
  });

  test("splits large leaves into sixteen parts, and lists only short ranges", async () => {
    const cluster = clusterOf(2);
    const keys = KEYS_OF_ONE_LEAF.map((number) => `k${number}`);
    for (const key of keys.slice(3)) writeEverywhere(cluster, key);
    for (const key of keys.slice(0, 3)) writeAt(cluster, 0, key);
    commit(cluster);
    buildTrees(cluster);
    expect(await round(cluster, 0, 1)).toBe(3);
    expect(rowsOf(cluster.node(0))).toEqual(rowsOf(cluster.node(1)));
    const lists = cluster.node(0).sent.filter((message) => message.kind === "treeRows");
    expect(lists.length).toBeGreaterThanOrEqual(2);
  });

  test("compares nothing while trees are being built, here or there", async () => {
    for (const unbuilt of [0, 1]) {
      const cluster = clusterOf(2);
      writeAt(cluster, 0, "k");
      commit(cluster);
      while (cluster.node(1 - unbuilt).trees.step(100));
      expect(await round(cluster, 0, 1)).toBe(0);
      expect(kindsSent(cluster, 0).length).toBe(unbuilt === 0 ? 0 : 1);
      buildTrees(cluster);
      expect(await round(cluster, 0, 1)).toBe(1);
    }
  });

  test("compares nothing with a node whose digests are made with another secret", async () => {
    const cluster = clusterOf(2);
    writeAt(cluster, 0, "k");
    commit(cluster);
    buildTrees(cluster);
    const { replication, trees } = cluster.node(0);
    const stranger = new AntiEntropy({
      r: replication,
      trees,
      keyId: "key-2",
    });
    const layout = replication.membership.layout();
    if (layout === undefined) throw new Error("no layout");
    expect(await cluster.settle(stranger.roundWith(cluster.node(1).id, layout))).toBe("failed");
    expect(cluster.node(1).store.rows.size).toBe(0);
    expect(stranger.figures.roundsFailed).toBe(1);
  });

  test("moves whole databases when one side has lost everything", async () => {
    const cluster = clusterOf(2);
    for (let i = 0; i < 400; i++) writeAt(cluster, 0, `k${i}`);
    commit(cluster);
    buildTrees(cluster);
    let rows: unknown = -1;
    for (let rounds = 0; rows !== 0 && rounds < 10; rounds++) rows = await round(cluster, 1, 0);
    expect(rows).toBe(0);
    expect(rowsOf(cluster.node(1))).toEqual(rowsOf(cluster.node(0)));
  });

  test("brings back a row that cannot be read here", async () => {
    const cluster = clusterOf(2);
    for (let i = 0; i < 20; i++) writeEverywhere(cluster, `k${i}`);
    commit(cluster);
    cluster.node(0).store.unreadable.add(cluster.key("k7").id);
    buildTrees(cluster);
    expect(cluster.node(0).replication.rebuild.anyRow).toBe(true);
    expect(await round(cluster, 0, 1)).toBe(1);
    expect(cluster.node(0).store.read(cluster.key("k7")).state).toBe("record");
  });
});

test("a small policy does not scan all rows of a large one in the same partition", async () => {
  const cluster = clusterOf(1);
  const { replication, trees } = cluster.node(0);
  writeAt(cluster, 0, "small");
  cluster.namespace = { ...cluster.namespace, id: 99 as never };
  for (let i = 0; i < 500; i++) writeAt(cluster, 0, `large${i}`);
  commit(cluster);
  buildTrees(cluster);
  const looked = { rows: 0, max: 100 };
  const ring = { from: 0, bits: 0 };
  await cluster.settle(rowsOfRange(replication, trees, "default", ring, 10, looked));
  expect(looked.rows).toBeLessThan(150);
});

test("the worker rotates through live peers, and waits when nothing differs", async () => {
  const cluster = clusterOf(3);
  buildTrees(cluster);
  const worker = cluster.node(0).antiEntropy.worker();
  const step = () => cluster.settle(worker.step(), 60_000);
  expect(await step()).toBe(5_000);
  expect(await step()).toBe(5_000);
  const asked = cluster.node(0).sent.map((message) => message.to);
  expect(new Set(asked).size).toBe(2);
  cluster.down.add(cluster.node(1).id);
  expect(await step()).toBe(10_000);
  expect(await step()).toBe(10_000);
  expect(
    cluster
      .node(0)
      .sent.slice(2)
      .every((message) => message.to === cluster.node(2).id),
  ).toBe(true);
  writeAt(cluster, 2, "k");
  commit(cluster);
  expect(await step()).toBe(50);
  expect(cluster.node(0).store.rows.size).toBe(1);
  const { peers, trees } = cluster.node(0).antiEntropy.view();
  expect([peers.length, trees]).toEqual([2, "built"]);
});

test("a round ends at its next message when the node stops", async () => {
  const cluster = clusterOf(2);
  writeAt(cluster, 0, "k");
  commit(cluster);
  buildTrees(cluster);
  const running = round(cluster, 0, 1);
  cluster.node(0).antiEntropy.stop();
  expect(await running).toBe("failed");
  expect(cluster.node(1).store.rows.size).toBe(0);
});

test("shards that the two nodes do not share are left alone", async () => {
  const cluster = new ReplicationCluster(["eu", "eu", "eu", "eu"], 2);
  for (let i = 0; i < 200; i++) writeAt(cluster, 0, `k${i}`);
  commit(cluster);
  buildTrees(cluster);
  await round(cluster, 0, 1);
  const layout = cluster.node(0).replication.membership.layout();
  for (const { key } of cluster.node(1).store.rows.values()) {
    const owners = layout?.owners(
      "default",
      layout.partitions === 16 ? ((key.hash.hi >>> 28) as never) : (0 as never),
    ).all;
    expect(owners).toContain(cluster.node(1).id);
    expect(owners).toContain(cluster.node(0).id);
  }
  expect(cluster.node(1).store.rows.size).toBeGreaterThan(0);
  // Not even to a peer that asks for them.
  const { handlers, id } = cluster.node(0);
  const partitions = Array.from({ length: 16 }, (_, p) => p);
  const asked = [{ policy: "default", partitions, roots: new Uint8Array(16 * 16).fill(1) }];
  const head = { layoutVersion: layout?.version ?? 0, keyId: "key-1" };
  const context = { from: cluster.node(1).id, timeoutMs: 1000, diesMs: 60_000 };
  const response = await handlers.treeRoots?.(encodeRoots(head, asked), context);
  const [differing] = decodeRootsResponse(response ?? [], 1);
  for (const partition of differing ?? []) {
    const owners = layout?.owners("default", partition as never).all;
    expect(owners).toContain(id);
    expect(owners).toContain(context.from);
  }
});

test("an unknown policy has no shards to compare, whatever its name", async () => {
  const cluster = new ReplicationCluster(["eu", "eu"], 2);
  buildTrees(cluster);
  const { handlers, replication } = cluster.node(0);
  const head = { layoutVersion: replication.membership.layout()?.version ?? 0, keyId: "key-1" };
  const asked = ["constructor", "none"].map((policy) => {
    return { policy, partitions: [0], roots: new Uint8Array(16).fill(1) };
  });
  const context = { from: cluster.node(1).id, timeoutMs: 1000, diesMs: 60_000 };
  const response = await cluster.settle(handlers.treeRoots?.(encodeRoots(head, asked), context));
  expect(decodeRootsResponse(response ?? [], 2)).toEqual([[], []]);
});

test("a push reads its rows after throttling, so it cannot send a reaped record", async () => {
  const cluster = clusterOf(2);
  await cluster.put(0, "k", "v", { consistency: { level: "all" } });
  const { replication: r, store } = cluster.node(0);
  const key = cluster.key("k");
  const wait = (): Promise<void> => {
    store.rows.delete(key.id);
    return Promise.resolve();
  };
  const pace = { wait, used: () => undefined, burst: (most: number) => most };
  const parts = {
    r,
    bytesThrottle: pace,
    rowsThrottle: pace,
    figures: { rowsSent: 0, rowsReceived: 0 },
  };
  const sent: string[] = [];
  const ask = ({ name }: { name: string }): Promise<never[]> => {
    sent.push(name);
    return Promise.resolve([]);
  };
  const peer = { node: cluster.node(1).id, ask, head: { layoutVersion: 1, keyId: "key-1" } };
  await cluster.settle(exchangeRecords(parts as unknown as RoundParts, peer, [], [key]));
  expect(sent).toEqual([]);
});
