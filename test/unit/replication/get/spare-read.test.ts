/** A get does not wait for an unusually slow owner while another one could respond. */
import { describe, expect, test } from "bun:test";
import { SPARE_READS_AT_ONCE, SPARE_READS_ONE_IN } from "../../../../src/core/base/limits.ts";
import { afterRead, demandOf, NEW_SESSION } from "../../../../src/core/records/session.ts";
import { texts } from "../../../support/hint-cluster.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

/** The values of the fake cluster. */
const USUAL_MS = 20;
const PATIENCE_MS = 150;
/** More than a spare owner sends. */
const LARGE = "x".repeat(50_000);

interface Scene {
  readonly cluster: ReplicationCluster;
  /** Of the key `k`, the nearest first. */
  readonly owners: readonly [FakeNode, FakeNode, FakeNode];
  readonly other: FakeNode;
}

async function sceneWith(value: string): Promise<Scene> {
  const cluster = new ReplicationCluster(["eu", "eu", "eu", "eu", "eu"]);
  await cluster.put(0, "k", value, { consistency: { level: "all" } });
  const holds = (node: FakeNode) => node.store.read(cluster.key("k")).state === "record";
  const owners = cluster.nodes.filter(holds) as [FakeNode, FakeNode, FakeNode];
  return { cluster, owners, other: cluster.nodes.find((node) => !holds(node)) as FakeNode };
}

/** Delays the node's responses to reads. */
function slowDown({ cluster }: Scene, { handlers }: FakeNode, byMs: number): void {
  const { read } = handlers;
  if (read === undefined) throw new Error("no handler of reads");
  const late: typeof read = async (...message) => {
    await new Promise<void>((resolve) => cluster.clock.after(byMs, resolve));
    return read(...message);
  };
  Object.assign(handlers, { read: late });
}

async function getAt(
  { cluster }: Scene,
  node: FakeNode,
  options: Parameters<ReplicationCluster["get"]>[2] = {},
) {
  // No get is drawn to ask all owners.
  node.replication.env.random.below = (bound) => bound - 1;
  const sentBefore = node.sent.length;
  const beganMs = cluster.clock.monotonicMs();
  const found = await cluster.get(cluster.nodes.indexOf(node), "k", options);
  const tookMs = cluster.clock.monotonicMs() - beganMs;
  await cluster.clock.run(beganMs + 2 * PATIENCE_MS);
  const reads = node.sent.slice(sentBefore).filter(({ kind }) => kind === "read");
  return { values: texts(found), tookMs, asked: reads.map(({ to }) => to) };
}

describe("a spare owner", () => {
  test("is not asked while the others respond in their usual time", async () => {
    const scene = await sceneWith("v");
    const [self, near] = scene.owners;
    slowDown(scene, near, USUAL_MS - 5);
    expect((await getAt(scene, self)).asked).toEqual([near.id]);
  });

  test("replaces a slow owner long before that one times out", async () => {
    const scene = await sceneWith("v");
    const [self, near, spare] = scene.owners;
    slowDown(scene, near, 100);
    const { values, tookMs, asked } = await getAt(scene, self);
    expect({ values, asked }).toEqual({ values: ["v"], asked: [near.id, spare.id] });
    expect(tookMs).toBeLessThan(2 * USUAL_MS);
  });

  test("is not asked when its round trip is longer than the delay", async () => {
    const scene = await sceneWith("v");
    const [self, near, spare] = scene.owners;
    self.replication.membership.roundTripMs = (node) => (node === spare.id ? 80 : 1);
    slowDown(scene, near, 60);
    expect((await getAt(scene, self)).asked).toEqual([near.id]);
  });

  test("that is believed down brings no fallback into a get whose owners are merely slow", async () => {
    const scene = await sceneWith("v");
    const [self, near, spare] = scene.owners;
    scene.cluster.down.add(spare.id);
    slowDown(scene, near, 100);
    expect((await getAt(scene, self)).asked).toEqual([near.id]);
  });

  test("does not shorten the time that owners have before a fallback is asked", async () => {
    const scene = await sceneWith("v");
    const [self, near, spare] = scene.owners;
    for (const owner of [near, spare]) slowDown(scene, owner, 2 * PATIENCE_MS - 50);
    expect((await getAt(scene, self)).asked).toEqual([near.id, spare.id]);
  });

  test("is asked by one get in ten when all are slow for long", async () => {
    const scene = await sceneWith("v");
    const [self, near] = scene.owners;
    slowDown(scene, near, 100);
    const gets = 200;
    for (let get = 0; get < gets; get++) await getAt(scene, self);
    const earned = Math.floor((gets - 1) / SPARE_READS_ONE_IN);
    expect(self.replication.counters.hedgedReads).toBe(SPARE_READS_AT_ONCE + earned);
  });

  test("is not asked by a session, which may need what only the slow one has", async () => {
    const scene = await sceneWith("v");
    const [self, near] = scene.owners;
    const stored = self.store.read(scene.cluster.key("k"));
    if (stored.state !== "record") throw new Error("no record");
    slowDown(scene, near, 100);
    const { hash } = scene.cluster.key("k");
    const nowMs = scene.cluster.clock.wallMs();
    const session = demandOf(afterRead(NEW_SESSION, hash, stored.record, nowMs, nowMs), hash);
    expect((await getAt(scene, self, { session })).asked).toEqual([near.id]);
  });

  test("that is silent is not waited for when values have to be fetched", async () => {
    const scene = await sceneWith("v");
    const { cluster } = scene;
    const [self, near, spare] = scene.owners;
    cluster.drop = (_from, to, kind) => (to === self.id && kind === "write" ? "refuse" : "deliver");
    await cluster.clock.run(cluster.clock.monotonicMs() + 10);
    await cluster.put(cluster.nodes.indexOf(near), "k", LARGE, { sloppy: false });
    slowDown(scene, near, USUAL_MS + 5);
    slowDown(scene, spare, 4_000);
    const { values, tookMs } = await getAt(scene, self);
    expect(values).toContain(LARGE);
    expect(tookMs).toBeLessThan(PATIENCE_MS / 2);
  });

  test("is not asked for values that are in flight from a slow one", async () => {
    const scene = await sceneWith(LARGE);
    slowDown(scene, scene.owners[0], 100);
    const { values, asked } = await getAt(scene, scene.other);
    expect(values).toEqual([LARGE]);
    expect(asked).toEqual(scene.owners.map(({ id }) => id));
  });

  test("has the values fetched elsewhere when the slow one stays silent", async () => {
    const scene = await sceneWith(LARGE);
    slowDown(scene, scene.owners[0], 4_000);
    const { values, tookMs } = await getAt(scene, scene.other);
    expect(values).toEqual([LARGE]);
    expect(tookMs).toBeLessThan(PATIENCE_MS + USUAL_MS);
  });
});

describe("an owner that lags", () => {
  /** After a stall the p99 is a second, and the spare budget is no help. */
  async function afterStall(overdueMs: number): Promise<Scene> {
    const scene = await sceneWith("v");
    const { replication } = scene.owners[0];
    Object.assign(replication.peerTimes, {
      overdueMs: () => overdueMs,
      usualMs: () => 0,
      patienceMs: () => 1_000,
    });
    return scene;
  }

  test("is replaced by another owner when it is overdue, whatever its p99", async () => {
    const scene = await afterStall(60);
    const [self, near, spare] = scene.owners;
    slowDown(scene, near, 900);
    const { tookMs, asked } = await getAt(scene, self);
    expect(asked).toEqual([near.id, spare.id]);
    expect(tookMs).toBeLessThan(100);
  });

  test("does not bring in a fallback any sooner", async () => {
    const scene = await afterStall(60);
    const [self, near, spare] = scene.owners;
    for (const owner of [near, spare]) slowDown(scene, owner, 1_500);
    expect((await getAt(scene, self)).asked).toEqual([near.id, spare.id]);
  });

  test("is asked after one that is farther away, once it has owed a response for longer", async () => {
    const scene = await sceneWith("v");
    const [self, near, spare] = scene.owners;
    self.replication.membership.roundTripMs = (node) => (node === spare.id ? 30 : 1);
    const firstAfter = async (waitedMs: number) => {
      Object.assign(self.replication.peerTimes, {
        waitedMs: (node: string) => (node === near.id ? waitedMs : 0),
      });
      return (await getAt(scene, self)).asked[0];
    };
    expect([await firstAfter(29), await firstAfter(31)]).toEqual([near.id, spare.id]);
  });
});
