/** A delete without a context reads first, so that no value that was acknowledged before it is left. */
import { describe, expect, test } from "bun:test";
import { OWNER_POLL_WAIT_MS } from "../../../../src/core/base/limits.ts";
import { minimumOf } from "../../../../src/core/records/session.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import type { PutOutcome } from "../../../../src/replication/replica/requests.ts";
import { done, HintCluster, texts } from "../../../support/hint-cluster.ts";
import type { MessageName } from "../../../support/peer-messages.ts";
import type { FakeNode, PutOptions } from "../../../support/replication-cluster.ts";

const THREE = ["eu", "us", "ap"];
const KEYED = { idempotencyKey: "0123456789abcdef", bodyDigest: "fedcba9876543210" };

class World extends HintCluster {
  /** The key's owners, nearest first, and the other nodes. */
  readonly a: FakeNode;
  readonly b: FakeNode;
  readonly c: FakeNode;
  readonly f: FakeNode;

  constructor(...args: ConstructorParameters<typeof HintCluster>) {
    super(...args);
    const { owners, others } = this.positions("k");
    const nearest = owners.sort((x, y) => this.nodes.indexOf(x) - this.nodes.indexOf(y));
    [this.a, this.b, this.c] = nearest as [FakeNode, FakeNode, FakeNode];
    this.f = others[0] as FakeNode;
  }

  /** An acknowledged put whose record never arrives at the nodes `missing`. */
  async putPast(at: FakeNode, missing: FakeNode[], value: string, options: PutOptions = {}) {
    const ids = missing.map(({ id }) => id);
    this.also = (_from, to) => (ids.includes(to) ? "refuse" : "deliver");
    const put = done(await this.putAt(at, "k", value, options));
    await this.pass(10);
    this.also = () => "deliver";
    return put;
  }

  startDelete(at: FakeNode, options: PutOptions = {}): Promise<PutOutcome> {
    return at.coordinator.put(
      this.putRequest("k", "", { deleted: true, contentType: "", ...options }),
    );
  }

  async deleteAt(at: FakeNode, options: PutOptions = {}) {
    return done(await this.settle(this.startDelete(at, options)));
  }

  /** Delays the reads that `node` serves. */
  slowReads(node: FakeNode, ms: number): void {
    const { read } = node.handlers;
    if (read === undefined) throw new Error("no handler");
    node.handlers.read = async (...message) => {
      await new Promise<void>((resolve) => this.clock.after(ms, resolve));
      return await read(...message);
    };
  }

  pass(ms: number): Promise<void> {
    return this.clock.run(this.clock.monotonicMs() + ms);
  }

  async timed(work: Promise<unknown>): Promise<number> {
    const beganMs = this.clock.monotonicMs();
    await work;
    return this.clock.monotonicMs() - beganMs;
  }

  /** The live siblings, once all hints are handed off. */
  async left(): Promise<string[]> {
    this.also = () => "deliver";
    await this.handOffFor(1_000);
    const everything = { consistency: { level: "all" }, conflict: "siblings" } as const;
    return texts(await this.getAt(this.a, "k", everything));
  }

  row(node: FakeNode): CausalRecord {
    const row = node.store.rows.get(this.key("k").id);
    if (row === undefined) throw new Error("no row");
    return row.record;
  }
}

function kindsSent(node: FakeNode): MessageName[] {
  return node.sent.map(({ kind }) => kind);
}

describe("a delete leaves no value", () => {
  test.each([
    ["quorum", { consistency: { level: "quorum" } }],
    ["all", { consistency: { level: "all" } }],
    ["w=2", { consistency: { count: 2 } }],
    ["an idempotency key", KEYED],
    ["a batch", { isBulk: true }],
    ["a session", { session: { newestStamp: 1, minimum: null } }],
  ] as [string, PutOptions][])("that its coordinator has missed: %s", async (_, options) => {
    const world = new World(THREE);
    await world.putPast(world.a, [world.c], "v");
    await world.deleteAt(world.c, options);
    expect(await world.left()).toEqual([]);
  });

  test("of siblings that no one owner holds together", async () => {
    const world = new World(THREE);
    const context = { entries: [], newestStamp: 0 };
    await world.putPast(world.b, [world.a], "one", { context });
    await world.putPast(world.a, [world.b, world.c], "two", { consistency: { count: 1 } });
    expect((await world.deleteAt(world.a)).liveSiblings).toBe(0);
    expect(await world.left()).toEqual([]);
  });

  test("when it is forwarded to an owner that has missed the value", async () => {
    const world = new World();
    await world.putPast(world.b, [world.a], "v");
    world.also = (_from, to, kind) =>
      kind === "forward" && to !== world.a.id ? "refuse" : "deliver";
    expect((await world.deleteAt(world.f)).dot.actor).toBe(world.a.store.actorId);
    expect(await world.left()).toEqual([]);
  });

  test("when a fallback coordinates it", async () => {
    const world = new World();
    done(await world.putAt(world.a, "k", "v"));
    world.also = (_from, _to, kind) => (kind === "forward" ? "refuse" : "deliver");
    expect((await world.deleteAt(world.f)).dot.actor).toBe(world.f.store.actorId);
    expect(await world.left()).toEqual([]);
  });

  test("that one slow owner and a fallback have acknowledged", async () => {
    const world = new World();
    const { acks } = await world.putPast(world.c, [world.a, world.b], "v");
    expect(acks).toMatchObject({ primary: 1 });
    world.slowReads(world.c, 600);
    await world.deleteAt(world.a);
    expect(await world.left()).toEqual([]);
  });

  test("of an owner that is believed down, but is back", async () => {
    const world = new World();
    await world.putPast(world.c, [world.a, world.b], "v");
    world.down.add(world.c.id);
    world.slowReads(world.c, 300);
    await world.deleteAt(world.a);
    world.down.clear();
    expect(await world.left()).toEqual([]);
  });

  test("that only fallbacks have, since the only owner was away", async () => {
    const world = new World(undefined, { policy: { n: 1 } });
    world.leave(world.a);
    done(await world.putAt(world.f, "k", "v"));
    world.comeBack(world.a);
    await world.deleteAt(world.a);
    expect(await world.left()).toEqual([]);
  });

  test("that its coordinator has received during the read", async () => {
    const world = new World(THREE);
    world.also = (_from, _to, kind) => (kind === "read" ? "deliver" : "refuse");
    const pending = world.startDelete(world.a);
    await world.putAt(world.a, "k", "v", { consistency: { count: 1 } });
    await world.settle(pending);
    expect(await world.left()).toEqual([]);
  });

  test("that its session has seen at a single slow owner", async () => {
    const world = new World(THREE);
    await world.putPast(world.c, [world.a, world.b], "v", { consistency: { count: 1 } });
    world.slowReads(world.c, 300);
    const session = { newestStamp: 1, minimum: minimumOf(world.row(world.c)) };
    await world.deleteAt(world.a, { session });
    expect(await world.left()).toEqual([]);
  });

  test("on its second try after a full disk", async () => {
    const world = new World(THREE);
    await world.putPast(world.a, [world.c], "v");
    world.c.store.autoCommit = false;
    const pending = world.startDelete(world.c);
    await world.pass(10);
    world.c.store.autoCommit = true;
    world.c.store.rollback();
    done(await world.settle(pending));
    expect(await world.left()).toEqual([]);
    expect(world.row(world.a).siblings).toHaveLength(1);
  });

  test("and its tombstone is newer than a value from a clock that is ahead", async () => {
    const world = new World(THREE);
    const session = { newestStamp: (world.clock.wallMs() + 400) * 1000, minimum: null };
    const put = await world.putPast(world.a, [world.c], "v", { session });
    expect((await world.deleteAt(world.c)).stamp).toBeGreaterThan(put.stamp);
  });
});

describe("a delete does not replace", () => {
  test("what its own context has not seen, and does not read", async () => {
    const world = new World(THREE);
    const { context } = done(await world.putAt(world.a, "k", "seen"));
    done(await world.putAt(world.a, "k", "unseen", { context: { entries: [], newestStamp: 0 } }));
    await world.deleteAt(world.c, { context });
    expect(kindsSent(world.c)).not.toContain("read");
    expect(await world.left()).toEqual(["unseen"]);
  });

  test("a write that has seen it while it waits for its quorum", async () => {
    const world = new World(THREE);
    done(await world.putAt(world.a, "k", "old"));
    world.also = (from, to, kind) =>
      from === world.a.id && to === world.c.id && kind !== "read" ? "silence" : "deliver";
    const pending = world.startDelete(world.a, { consistency: { level: "all" } });
    await world.pass(20);
    const context = { entries: world.row(world.b).context, newestStamp: 0 };
    done(await world.putAt(world.b, "k", "new", { context }));
    await world.settle(pending);
    expect(await world.left()).toEqual(["new"]);
  });

  test("a later write when it is repeated under its idempotency key at another owner", async () => {
    const world = new World(THREE);
    world.leave(world.c);
    const first = await world.deleteAt(world.a, KEYED);
    done(await world.putAt(world.a, "k", "later", { context: { entries: [], newestStamp: 0 } }));
    world.comeBack(world.c);
    expect((await world.deleteAt(world.c, KEYED)).dot).toEqual(first.dot);
    expect(await world.left()).toEqual(["later"]);
  });

  test("its first attempt at fallbacks, while it reaches no read quorum", async () => {
    const world = new World();
    world.leave(world.a, world.b, world.c);
    const first = await world.deleteAt(world.f, KEYED);
    world.comeBack(world.a);
    expect((await world.deleteAt(world.a, KEYED)).dot).toEqual(first.dot);
  });
});

describe("the read of a delete", () => {
  test.each([{ level: "one" }, { level: "local-quorum" }, { count: 1 }] as const)(
    "is left out at %j",
    async (consistency) => {
      const world = new World();
      await world.deleteAt(world.a, { consistency });
      expect(kindsSent(world.a)).toEqual(["write", "write"]);
    },
  );

  test("fetches no value and repairs nothing", async () => {
    const world = new World(THREE);
    await world.putPast(world.a, [world.c], "v".repeat(5_000));
    await world.deleteAt(world.c);
    await world.pass(100);
    expect(kindsSent(world.c)).toEqual(["read", "read", "write", "write"]);
    expect(world.c.sent.slice(0, 2).map(({ fields }) => fields[3])).toEqual([0, 0]);
  });

  test("shares one message to each owner with the other deletes of a batch", async () => {
    const world = new World(THREE);
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
    world.leave(world.c);
    for (const key of keys) done(await world.putAt(world.a, key, "v"));
    world.comeBack(world.c);
    const options = { deleted: true, contentType: "", isBulk: true };
    const deletes = keys.map((key) => world.c.coordinator.put(world.putRequest(key, "", options)));
    for (const outcome of await world.settle(Promise.all(deletes))) done(outcome);
    const reads = kindsSent(world.c).filter((kind) => kind.startsWith("read"));
    expect(reads).toEqual(["readSlice", "readSlice"]);
    for (const key of keys)
      expect(texts(await world.getAt(world.a, key, { conflict: "siblings" }))).toEqual([]);
  });

  test("asks again for a key that an owner has left out of a shared response", async () => {
    const world = new World(THREE);
    await world.putPast(world.a, [world.c], "v");
    for (const { handlers } of [world.a, world.b]) handlers.readSlice = () => [null];
    await world.deleteAt(world.c, { isBulk: true });
    expect(await world.left()).toEqual([]);
  });

  test("does not wait for the fsync of its coordinator's own row", async () => {
    const world = new World(THREE);
    world.leave(world.c);
    world.a.store.autoCommit = false;
    const put = world.a.coordinator.put(world.putRequest("k", "v"));
    const pending = world.startDelete(world.a);
    await world.pass(10);
    expect(world.row(world.a).siblings.map(({ deleted }) => deleted)).toEqual([true]);
    world.a.store.commit();
    await world.settle(Promise.all([put, pending]));
    expect(world.a.replication.counters.blindDeletes).toBe(0);
  });

  test("does not count an owner that is rebuilding", async () => {
    const world = new World(THREE, { rebuilding: [1] });
    await world.putPast(world.c, [world.a], "v");
    world.b.store.rows.clear();
    world.slowReads(world.c, 600);
    await world.deleteAt(world.a);
    await world.pass(10);
    expect(world.row(world.c).siblings.map(({ deleted }) => deleted)).toEqual([true]);
  });

  test("ends with its quorum where no node can be a fallback", async () => {
    const world = new World(THREE);
    world.slowReads(world.c, 600);
    expect(await world.timed(world.deleteAt(world.a))).toBeLessThan(50);
  });

  test("waits for a hung owner only for a while, and not for one that is known to be silent", async () => {
    const world = new World();
    world.also = (_from, to) => (to === world.c.id ? "silence" : "deliver");
    const tookMs = await world.timed(world.deleteAt(world.a));
    expect(tookMs).toBeGreaterThanOrEqual(OWNER_POLL_WAIT_MS);
    expect(tookMs).toBeLessThan(OWNER_POLL_WAIT_MS + 100);
    world.a.replication.peerTimes.isSilent = (node) => node === world.c.id;
    expect(await world.timed(world.deleteAt(world.a))).toBeLessThan(50);
    expect(world.a.replication.counters.blindDeletes).toBe(0);
  });

  test("waits longer for an owner that its quorum needs", async () => {
    const world = new World(THREE);
    await world.putPast(world.a, [world.c], "v");
    for (const node of [world.a, world.b]) world.slowReads(node, 2 * OWNER_POLL_WAIT_MS);
    await world.deleteAt(world.c);
    expect(await world.left()).toEqual([]);
  });

  test.each([5_000, 400])("leaves time for the write if it fails: %d ms", async (timeoutMs) => {
    const world = new World();
    done(await world.putAt(world.a, "k", "v"));
    world.also = (_from, _to, kind) => (kind === "read" ? "silence" : "deliver");
    await world.deleteAt(world.a, { timeoutMs });
    expect(world.a.replication.counters.blindDeletes).toBe(1);
    expect(await world.left()).toEqual([]);
  });

  test("is left out if the timeout allows only one round trip", async () => {
    const world = new World(THREE);
    world.a.replication.peerTimes.distanceMs = (node) => (node === world.a.id ? 0 : 200);
    await world.deleteAt(world.a, { timeoutMs: 300 });
    expect(kindsSent(world.a)).toEqual(["write", "write"]);
  });

  test("finds nothing of a key without a record, which still gets its tombstone", async () => {
    const world = new World();
    expect((await world.deleteAt(world.a)).context).not.toBeNull();
    expect(world.row(world.b).siblings.map(({ deleted }) => deleted)).toEqual([true]);
  });
});

describe("a condition", () => {
  const absent = { ifNoneMatch: { any: true } } as const;

  test("sees a value that one slow owner and a fallback have acknowledged", async () => {
    const world = new World();
    await world.putPast(world.c, [world.a, world.b], "first");
    world.slowReads(world.c, 600);
    const request = world.putRequest("k", "second", absent);
    const outcome = await world.settle(world.a.coordinator.coordinateForwarded(request, false));
    expect(outcome.status).toBe("precondition-failed");
  });

  test("sees a value that only fallbacks have, since the only owner was away", async () => {
    const world = new World(undefined, { policy: { n: 1 } });
    world.leave(world.a);
    done(await world.putAt(world.f, "k", "first"));
    world.comeBack(world.a);
    expect((await world.putAt(world.a, "k", "second", absent)).status).toBe("precondition-failed");
  });

  test("below quorum waits for no more than a quorum", async () => {
    const world = new World();
    world.slowReads(world.c, 600);
    const request = world.putRequest("k", "v", { ...absent, consistency: { level: "one" } });
    const put = world.settle(world.a.coordinator.coordinateForwarded(request, false));
    expect(await world.timed(put)).toBeLessThan(300);
  });
});
