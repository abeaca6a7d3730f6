import { describe, expect, test } from "bun:test";
import type { MessageHandler } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { encodeVoteMessage } from "../../../../src/replication/atomic/vote-message.ts";
import {
  decodeReadSlice,
  encodeReadSlice,
} from "../../../../src/replication/get/read-slice-message.ts";
import { encodeRead } from "../../../../src/replication/messages/data-messages.ts";
import type { GetOutcome, GetRequest } from "../../../../src/replication/replica/requests.ts";
import { singlePath } from "../../../../src/replication/request-path.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";
import { Sources } from "../../../support/watch-sources.ts";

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

describe("the single gets of one turn", () => {
  const SINGLE = { isBulk: false };
  const kindsSent = (cluster: ReplicationCluster) => cluster.node(0).sent.map(({ kind }) => kind);

  test("share one message", async () => {
    const cluster = await filled();
    expect((await getAll(cluster, SINGLE)).map(shown)).toEqual(KEYS);
    expect(kindsSent(cluster)).toEqual(["readSlice"]);
  });

  test("need no second read when the peer has a newer value, siblings, or a commit under way", async () => {
    const cluster = await filled();
    const [self, peer] = [cluster.node(0), cluster.node(1)];
    cluster.drop = (_from, to) => (to === self.id ? "refuse" : "deliver");
    await cluster.put(1, "k1", "sibling", { context: { entries: [], newestStamp: 0 } });
    await cluster.put(1, "new", "new");
    peer.store.autoCommit = false;
    void peer.coordinator.put(cluster.putRequest("late", "late"));
    cluster.clock.after(5, () => peer.store.commit());
    const got = await getAll(cluster, { ...SINGLE, conflict: "siblings" }, ["k1", "new", "late"]);
    expect(got.map((one) => shown(one).split(",").sort().join())).toEqual([
      "k1,sibling",
      "new",
      "late",
    ]);
    expect(kindsSent(cluster).filter((kind) => kind !== "write")).toEqual(["readSlice"]);
  });

  test("ask a spare owner when the peer is slow, and do not ask that peer again", async () => {
    const cluster = await filled();
    cluster.drop = (_from, to) => (to === cluster.node(1).id ? "silence" : "deliver");
    const beganMs = cluster.clock.monotonicMs();
    expect((await getAll(cluster, SINGLE)).map(shown)).toEqual(KEYS);
    // A spare is asked after 20 ms, and a hedged request only after 150 ms.
    expect(cluster.clock.monotonicMs() - beganMs).toBeLessThan(50);
    const toSlow = cluster.node(0).sent.filter(({ to }) => to === cluster.node(1).id);
    expect(toSlow.map(({ kind }) => kind)).toEqual(["readSlice"]);
  });

  test("read a key alone that the peer has left out", async () => {
    const cluster = await filled();
    const { handlers } = cluster.node(1);
    const inner = handlers.readSlice as MessageHandler;
    handlers.readSlice = async (fields, context) => (await inner(fields, context)).with(1, null);
    cluster.drop = (_from, to) => (to === cluster.node(0).id ? "refuse" : "deliver");
    await cluster.put(1, "k1", "sibling", { context: { entries: [], newestStamp: 0 } });
    const got = await getAll(cluster, { ...SINGLE, conflict: "siblings" }, ["k0", "k1"]);
    expect(got.map((one) => shown(one).split(",").length)).toEqual([1, 2]);
    expect([count(cluster, "readSlice"), count(cluster, "read")]).toEqual([1, 1]);
  });
});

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
      const { reader } = singlePath(cluster.node(0).replication);
      const alone = KEYS.map((key) => reader.get(cluster.getRequest(key, options)));
      expect(inSlice).toEqual(await cluster.settle(Promise.all(alone)));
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

  test("are refused as a bad message if there are too many", () => {
    expect(() => decodeReadSlice([1, 1, true, new Array(514).fill("k")])).toThrow("keys");
  });
});

test("a read that must not wait shows durable rows at once, and no others", async () => {
  const cluster = await filled();
  new Sources(cluster);
  const { handlers, store, coordinator, replication } = cluster.node(1);
  store.autoCommit = false;
  void coordinator.put(cluster.putRequest("hot", "hot"));
  await cluster.clock.run(cluster.clock.monotonicMs() + 10);
  const version = replication.membership.layout()?.version ?? 0;
  const [hot, old] = [cluster.key("hot"), cluster.key("k0")];
  const from = cluster.node(0).id;
  const context = { from, timeoutMs: 1_000, diesMs: 60_000, mustNotWait: true } as const;
  for (const kind of ["read", "confirm", "vote"] as const) {
    const read = (key = old) =>
      handlers[kind]?.(
        kind === "vote"
          ? encodeVoteMessage(version, key, null, null)
          : encodeRead(version, key, 99, null),
        context,
      );
    expect(read(old)).toBeInstanceOf(Array);
    expect(() => read(hot)).toThrow("without waiting");
  }
  const slice = encodeReadSlice(
    version,
    old.namespace,
    99,
    [hot, old].map((key) => ({ key, known: null })),
  );
  expect(handlers.readSlice?.(slice, context)).toEqual([null, expect.any(Array)]);
});
