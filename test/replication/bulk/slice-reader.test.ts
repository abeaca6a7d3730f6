import { describe, expect, test } from "bun:test";
import { decodeReadSlice } from "../../../src/replication/bulk/read-slice-message.ts";
import type { GetOutcome, GetRequest } from "../../../src/replication/replica/requests.ts";
import { ReplicationCluster } from "../../support/replication-cluster.ts";

const THREE = ["eu", "eu", "eu"];
const KEYS = Array.from({ length: 20 }, (_, index) => `k${index}`);

async function filled(
  regions = THREE,
  rebuilding: readonly number[] = [],
): Promise<ReplicationCluster> {
  const cluster = new ReplicationCluster(regions, 3, { rebuilding });
  for (const key of KEYS) await cluster.put(0, key, key);
  for (const node of cluster.nodes) node.sent.length = 0;
  return cluster;
}

function getAll(
  cluster: ReplicationCluster,
  options: Partial<GetRequest> = {},
  keys = KEYS,
): Promise<GetOutcome[]> {
  const { coordinator } = cluster.node(0);
  const get = async (key: string) =>
    coordinator.get(cluster.getRequest(key, { isBulk: true, ...options }));
  return cluster.settle(Promise.all(keys.map(get)));
}

function shown(outcome: GetOutcome): string {
  if (outcome.status !== "ok") return outcome.status;
  return outcome.chosen.map(({ value }) => new TextDecoder().decode(value as Uint8Array)).join();
}

function count(cluster: ReplicationCluster, wanted: string): number {
  return cluster.node(0).sent.filter(({ kind }) => kind === wanted).length;
}

describe("the gets of a slice", () => {
  test("share one message to the nearest owner, absent keys included", async () => {
    const cluster = await filled();
    expect((await getAll(cluster, {}, [...KEYS, "absent"])).map(shown)).toEqual([...KEYS, ""]);
    expect([count(cluster, "readSlice"), count(cluster, "read")]).toEqual([1, 0]);
  });

  test("equal single gets at every level, also of keys that the node does not own", async () => {
    const cluster = await filled(["eu", "eu", "us", "us", "ap", "ap"]);
    for (const level of ["one", "local-quorum", "quorum", "each-quorum", "all"] as const) {
      const options = { consistency: { level }, sloppy: false };
      const inSlice = await getAll(cluster, options);
      expect(count(cluster, "read")).toBe(0);
      expect(inSlice).toEqual(await getAll(cluster, { ...options, isBulk: false }));
      cluster.node(0).sent.length = 0;
    }
  });

  test("return a write that this node has missed, and repair it", async () => {
    const cluster = await filled();
    cluster.drop = (_from, to) => (to === cluster.node(0).id ? "refuse" : "deliver");
    await cluster.put(1, "k3", "newer");
    cluster.drop = () => "deliver";
    expect((await getAll(cluster)).map(shown)).toEqual(KEYS.with(3, "newer"));
    await cluster.settle(cluster.node(0).coordinator.idle());
    expect(shown(await cluster.get(0, "k3", { consistency: { level: "one" } }))).toBe("newer");
  });

  test("do not count an owner that is rebuilding", async () => {
    const cluster = await filled(THREE, [1]);
    cluster.drop = (_from, to) => (to === cluster.node(2).id ? "refuse" : "deliver");
    expect(new Set((await getAll(cluster)).map(shown))).toEqual(new Set(["quorum-not-reached"]));
  });

  test("find what their session has seen, although the nearest owner lacks it", async () => {
    const cluster = await filled();
    cluster.drop = (_from, to) => (to === cluster.node(0).id ? "refuse" : "deliver");
    const put = await cluster.put(1, "k0", "newer");
    if (put.status !== "ok") throw new Error(put.status);
    cluster.drop = () => "deliver";
    const session = { newestStamp: put.stamp, minimum: { dots: [put.dot], goneFromMs: null } };
    const got = await getAll(cluster, { session, consistency: { level: "one" } }, ["k0"]);
    expect(got.map(shown)).toEqual(["newer"]);
  });

  test("go to the other owners when one is silent", async () => {
    const cluster = await filled();
    cluster.drop = (_from, to) => (to === cluster.node(1).id ? "silence" : "deliver");
    expect((await getAll(cluster)).map(shown)).toEqual(KEYS);
  });

  test("become single reads for a released node, which is asked only once", async () => {
    const cluster = await filled();
    for (const { handlers } of cluster.nodes) {
      delete handlers.readSlice;
      delete handlers.singles;
    }
    expect((await getAll(cluster)).map(shown)).toEqual(KEYS);
    expect((await getAll(cluster)).map(shown)).toEqual(KEYS);
    expect(count(cluster, "readSlice")).toBe(1);
  });

  test("are refused as a bad message if there are too many", () => {
    expect(() => decodeReadSlice([1, 1, true, new Array(514).fill("k")])).toThrow("keys");
  });
});
