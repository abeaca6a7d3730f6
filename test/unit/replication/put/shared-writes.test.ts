import { describe, expect, test } from "bun:test";
import {
  type MessageHandler,
  PeerError,
  type WireFields,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { WRITE_SLICE } from "../../../../src/replication/put/write-slice-message.ts";
import type { PutOutcome } from "../../../../src/replication/replica/requests.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { ListCluster } from "../../../support/list-cluster.ts";
import { type FakeNode, fillDisk, type PutOptions } from "../../../support/replication-cluster.ts";

const hasher = await createTestHasher();
const THREE = ["eu", "eu", "eu"];
const FIVE = ["eu", "eu", "eu", "eu", "eu"];
const KEYS = Array.from({ length: 12 }, (_, index) => `k${index}`);

function clusterOf(regions = THREE): ListCluster {
  const cluster = new ListCluster(regions);
  for (const { store } of cluster.nodes) store.isTight = false;
  return cluster;
}

function pass({ clock }: ListCluster, ms: number): Promise<void> {
  return clock.run(clock.monotonicMs() + ms);
}

function begin(
  cluster: ListCluster,
  optionsOf: (key: string) => PutOptions = () => ({}),
  keys = KEYS,
): Promise<PutOutcome>[] {
  const { coordinator } = cluster.node(0);
  return keys.map((key) => coordinator.put(cluster.putRequest(key, key, optionsOf(key))));
}

/** Also lets the writes end that the quorum has not waited for. */
async function putAll(...call: Parameters<typeof begin>): Promise<string[]> {
  const [cluster] = call;
  const outcomes = await cluster.settle(Promise.all(begin(...call)));
  await pass(cluster, 6_000);
  return outcomes.map(({ status }) => status);
}

function kindsSentTo(cluster: ListCluster, index: number): string[] {
  const { id } = cluster.node(index);
  return cluster.node(0).sent.flatMap(({ to, kind }) => (to === id ? [kind] : []));
}

function wrap(node: FakeNode, around: (inner: MessageHandler) => MessageHandler): void {
  node.handlers.writeSlice = around(node.handlers.writeSlice as MessageHandler);
}

/** Keys of a five-node cluster whose owners are the first three nodes. */
function ownedByFirstThree(cluster: ListCluster): string[] {
  const keys = Array.from({ length: 400 }, (_, index) => `k${index}`);
  const wanted = [0, 1, 2].map((index) => cluster.node(index));
  return keys
    .filter((key) => cluster.ownersOf(key).every((one) => wanted.includes(one)))
    .slice(0, 4);
}

const ALL_OK = KEYS.map(() => "ok");

describe("the puts of one commit", () => {
  test("share one message to each peer", async () => {
    const cluster = clusterOf();
    expect(await putAll(cluster)).toEqual(ALL_OK);
    for (const index of [1, 2]) {
      expect(kindsSentTo(cluster, index)).toEqual(["writeSlice"]);
      expect(cluster.node(index).store.rows.size).toBe(KEYS.length);
    }
  });

  test("reach exactly their own owners", async () => {
    const cluster = clusterOf(FIVE);
    const keys = KEYS.filter((key) => cluster.ownersOf(key).includes(cluster.node(0)));
    expect(await putAll(cluster, undefined, keys)).toEqual(keys.map(() => "ok"));
    for (const node of cluster.nodes) {
      const held = [...node.store.rows.values()].map(({ key }) => key.text);
      expect(held).toEqual(keys.filter((key) => cluster.ownersOf(key).includes(node)));
    }
  });

  test("are not acknowledged before the peer's commit, nor before the coordinator's", async () => {
    const cluster = clusterOf();
    for (const { store } of cluster.nodes) store.autoCommit = false;
    let done = 0;
    for (const put of begin(cluster)) void put.then(() => done++);
    await pass(cluster, 50);
    cluster.node(1).store.commit();
    await pass(cluster, 50);
    expect(done).toBe(0);
    cluster.node(0).store.commit();
    await pass(cluster, 1);
    expect(done).toBe(KEYS.length);
  });

  test("keep their own quorums and deadlines", async () => {
    const cluster = clusterOf();
    cluster.drop = (_from, to) => (to === cluster.node(2).id ? "silence" : "deliver");
    const terms = { consistency: { level: "all" }, sloppy: false } as const;
    const optionsOf = (key: string): PutOptions =>
      key === "k0" ? {} : { ...terms, timeoutMs: key === "k1" ? 400 : 3_000 };
    const beganMs = cluster.clock.monotonicMs();
    const ended = begin(cluster, optionsOf, ["k0", "k1", "k2"]).map(async (put) => {
      const { status } = await put;
      return [status, Math.floor((cluster.clock.monotonicMs() - beganMs) / 100) * 100];
    });
    expect(await cluster.settle(Promise.all(ended))).toEqual([
      ["ok", 0],
      ["quorum-not-reached", 400],
      ["quorum-not-reached", 3_000],
    ]);
  });

  test.each(["refuse", "silence", "lose-answer"] as const)(
    "give an owner a fallback after %s, and send no owner a row again",
    async (fate) => {
      const cluster = clusterOf(FIVE);
      const keys = ownedByFirstThree(cluster);
      cluster.drop = (_from, to) => (to === cluster.node(2).id ? fate : "deliver");
      expect(await putAll(cluster, undefined, keys)).toEqual(["ok", "ok", "ok", "ok"]);
      for (const index of [1, 2]) expect(kindsSentTo(cluster, index)).toEqual(["writeSlice"]);
      expect(cluster.node(0).replication.counters.hintsSent).toBe(keys.length);
    },
  );

  test("ask no fallback for an overloaded owner that the quorum does not need", async () => {
    const cluster = clusterOf(FIVE);
    wrap(cluster.node(2), () => () => {
      throw new PeerError("refused", "overloaded", "busy");
    });
    const keys = ownedByFirstThree(cluster);
    expect(await putAll(cluster, undefined, keys)).toEqual(["ok", "ok", "ok", "ok"]);
    expect(cluster.node(0).sent.map(({ kind }) => kind)).toEqual(["writeSlice", "writeSlice"]);
  });

  test("do not count an owner whose disk is full", async () => {
    const cluster = clusterOf();
    fillDisk(cluster.node(1));
    fillDisk(cluster.node(2));
    expect(await putAll(cluster)).toEqual(KEYS.map(() => "quorum-not-reached"));
  });

  test("send a row that a peer could not merge again, alone and to that peer only", async () => {
    const cluster = clusterOf();
    wrap(cluster.node(1), (inner) => (fields, context) => {
      const damaged = (fields[2] as WireFields).with(3 * 4 + 2, new TextEncoder().encode("??"));
      return inner(fields.with(2, damaged), context);
    });
    const all = (): PutOptions => ({ consistency: { level: "all" } });
    expect(await putAll(cluster, all)).toEqual(ALL_OK);
    expect(kindsSentTo(cluster, 1)).toEqual(["writeSlice", "write"]);
    expect(kindsSentTo(cluster, 2)).toEqual(["writeSlice"]);
    expect(cluster.node(1).store.rows.size).toBe(KEYS.length);
  });

  test("do not count the ack of a database that another ack shows to be gone", async () => {
    const cluster = clusterOf();
    const [lost, witness] = [cluster.node(1), cluster.node(2)];
    const { actor, generation } = lost.replication.actors.own;
    cluster.node(0).replication.actors.learn(lost.id, { actor, generation });
    witness.replication.actors.learn(lost.id, { actor, generation: generation + 1 });
    const all = (): PutOptions => ({ consistency: { level: "all" }, sloppy: false });
    expect(await putAll(cluster, all)).toEqual(KEYS.map(() => "quorum-not-reached"));
    expect(cluster.node(0).replication.counters.actorsSuperseded).toBe(KEYS.length);
  });

  test("need the owners of their own region under local-quorum", async () => {
    const cluster = clusterOf(["eu", "eu", "us"]);
    cluster.drop = (_from, to) => (to === cluster.node(1).id ? "refuse" : "deliver");
    const local = (): PutOptions => ({ consistency: { level: "local-quorum" }, sloppy: false });
    expect(await putAll(cluster, local)).toEqual(KEYS.map(() => "quorum-not-reached"));
    expect(kindsSentTo(cluster, 2)).toEqual(["writeSlice"]);
  });

  test.each([
    ["too many rows", new Array(771).fill("k"), "rows"],
    ["half a row", ["k", new Uint8Array(1)], "body"],
    ["an empty key", ["", new Uint8Array(1), new Uint8Array(1)], "key"],
  ])("are refused as a bad message with %s", (_name, flat, named) => {
    expect(() => WRITE_SLICE.request.decode([1, 1, flat], hasher, null as never)).toThrow(named);
  });
});
