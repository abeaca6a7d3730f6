import { describe, expect, test } from "bun:test";
import { promiseOf, promiseRecord, TERM_STEPS } from "../../../../src/core/atomic/columns.ts";
import { RECEIPTS_MAX, STAMP_MAX } from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";
import { fillDisk } from "../../../support/replication-cluster.ts";

const NOT_DONE = { status: "quorum-not-reached", indeterminate: false };
const UNKNOWN = { status: "quorum-not-reached", indeterminate: true };

function added(value: number): object {
  return { status: "added", value };
}

describe("a write takes effect once", () => {
  test("when the votes for it are lost, and its node repeats the round", async () => {
    const c = new AtomicCluster();
    const [first] = c.order;
    await c.change(first);
    let lost = 0;
    c.drop = () => (lost++ < 2 ? "lose-answer" : "deliver");
    expect(await c.change(first)).toMatchObject(added(2));
    expect(c.total("atomicRoundsLost")).toBe(1);
  });

  test("when the response to a pass is lost, and its node turns to another owner", async () => {
    const c = new AtomicCluster(4);
    const [, , , other = 0] = c.order;
    let passes = 0;
    c.drop = (_from, _to, kind) => (kind === "pass" && passes++ === 0 ? "lose-answer" : "deliver");
    expect(await c.change(other)).toMatchObject(added(1));
    expect(passes).toBeGreaterThan(1);
    expect(await c.text(other)).toBe("1");
  });

  test("when a pass arrives twice", async () => {
    const c = new AtomicCluster(4);
    const [, , , other = 0] = c.order;
    await c.change(other);
    const { to, fields } = c.node(other).sent[0] ?? { fields: [] };
    const context = { from: c.node(other).id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
    const again = c.nodes.find(({ id }) => id === to)?.handlers.pass?.(fields, context);
    expect(await c.failure(again)).toMatchObject({ code: "duplicate" });
  });

  test("when its receipt is evicted between two attempts: the outcome is unknown", async () => {
    const c = new AtomicCluster();
    const [first, second] = c.order;
    await c.change(first);
    const issuedMs = Math.floor(c.clock.wallMs());
    const dated = (lane: number) => ({
      retry: { lane: `lane ${lane}`, sequence: 0, digest: "add", issuedMs: issuedMs + lane },
    });
    c.drop = (_from, _to, kind) => (kind === "pass" ? "lose-answer" : "deliver");
    const evicted = c.begin(second, dated(0));
    await c.pass(20);
    const others = Array.from({ length: RECEIPTS_MAX }, (_, i) => c.begin(first, dated(i + 1)));
    await c.settle(Promise.all(others));
    expect(await c.settle(evicted)).toMatchObject(UNKNOWN);
    expect(await c.text(first)).toBe(String(RECEIPTS_MAX + 2));
  });
});

describe("without a majority", () => {
  test("a write that never got a term fails early and for certain, and so does a get", async () => {
    const c = new AtomicCluster(4);
    const [first, , , other = 0] = c.order;
    c.drop = (_from, _to, kind) => (kind === "vote" ? "refuse" : "deliver");
    expect(await c.change(first, { timeoutMs: 30_000 })).toMatchObject(NOT_DONE);
    expect(await c.change(other, { timeoutMs: 30_000 })).toMatchObject(NOT_DONE);
    expect(await c.get(other, KEY, { timeoutMs: 30_000 })).toMatchObject(NOT_DONE);
    c.drop = () => "deliver";
    expect(await c.text(first)).toBeNull();
  });

  test("a write that was sent is indeterminate, and is not shown by its own node", async () => {
    const c = new AtomicCluster();
    const [first] = c.order;
    await c.change(first);
    c.drop = () => "silence";
    expect(await c.change(first)).toMatchObject(UNKNOWN);
    expect(await c.text(first)).toBe("quorum-not-reached");
  });

  test("an owner that is rebuilding does not make one", async () => {
    const c = new AtomicCluster(3, 3, { rebuilding: [1] });
    expect(await c.change(0)).toMatchObject(added(1));
    c.drop = (from, to) => ([from, to].includes(c.node(2).id) ? "refuse" : "deliver");
    expect(await c.text(0)).toBe("quorum-not-reached");
    expect(await c.change(0)).toMatchObject({ status: "quorum-not-reached" });
  });
});

describe("one faulty owner stops nothing", () => {
  test("the first owner is silent", async () => {
    const c = new AtomicCluster();
    const [first, second, third] = c.order;
    await c.change(first);
    c.drop = (from, to) => ([from, to].includes(c.node(first).id) ? "silence" : "deliver");
    expect(await c.change(third)).toMatchObject(added(2));
    expect(await c.text(second)).toBe("2");
  });

  test("the owner that would give its promise is silent", async () => {
    for (const silent of [1, 2]) {
      const c = new AtomicCluster();
      c.drop = (_from, to) => (to === c.node(silent).id ? "silence" : "deliver");
      expect(await c.costOf(() => c.change(0))).toBe("1 prepares, 1 writes");
      expect(await c.text(0)).toBe("1");
    }
  });

  test("an owner that was outvoted does not wait for the nearest one again", async () => {
    const c = new AtomicCluster();
    const [first, second, nearest] = c.order;
    c.drop = (_from, to) => (to === c.node(nearest).id ? "silence" : "deliver");
    const earlier = c.begin(first);
    await c.pass(10);
    await c.settle(Promise.all([earlier, c.begin(second)]));
    expect(c.total("atomicRoundsLost")).toBe(1);
    // The lost round ends after 150 ms. Waiting for the nearest owner would add 40 ms, in which a rival can cut in.
    expect(c.clock.monotonicMs()).toBeLessThan(150 + 40);
    expect(await c.text(second)).toBe("2");
  });

  test("the writer's disk is full; if all are, the write is refused and gets go on", async () => {
    const c = new AtomicCluster();
    const [first, second, third] = c.order;
    fillDisk(c.node(first));
    expect(await c.change(first)).toMatchObject(added(1));
    expect(await c.change(second)).toMatchObject(added(2));
    fillDisk(c.node(second));
    fillDisk(c.node(third));
    expect(await c.change(first)).toMatchObject({ status: "disk-full" });
    expect(await c.text(first)).toBe("2");
  });

  test.each(["refuse", "respond"])(
    "a promise is rolled back within its write, at owners that then %s: it is no vote",
    async (reaction) => {
      const c = new AtomicCluster();
      const [first, ...peers] = c.order;
      for (const { store } of peers.map((at) => c.node(at))) {
        // A write that fills the batch commits it, and returns even if that fails.
        const rolledBack = reaction === "respond" ? 0 : Number.MAX_SAFE_INTEGER;
        const whenDurable = store.whenDurable.bind(store);
        store.write = () => rolledBack;
        store.whenDurable = (sequence) =>
          sequence === Number.MAX_SAFE_INTEGER
            ? Promise.reject(new DiskFullError("full"))
            : whenDurable(sequence);
      }
      const status = reaction === "respond" ? "quorum-not-reached" : "disk-full";
      expect(await c.change(first)).toMatchObject({ status });
      expect(c.total("atomicWrites")).toBe(0);
    },
  );

  test("the writer's row is damaged", async () => {
    const c = new AtomicCluster();
    const [first] = c.order;
    await c.change(first);
    c.node(first).store.rows.clear();
    c.node(first).store.unreadable.add(c.key(KEY).id);
    expect(await c.change(first)).toMatchObject({ ...added(2), acks: { primary: 2 } });
  });

  test.each(["clocksOff", "unsure"] as const)("an owner in %s lets another write", async (set) => {
    const c = new AtomicCluster();
    const [first, second, third] = c.order;
    c[set].add(c.node(first).id);
    for (const at of [first, second, third, first]) await c.change(at);
    expect(await c.text(first)).toBe("4");
    expect(c.node(first).replication.counters.atomicPrepares).toBe(0);
  });

  test("the only owner writes although its clock is off", async () => {
    const c = new AtomicCluster(2, 1);
    const [owner, other] = c.order;
    c.clocksOff.add(c.node(owner).id);
    expect(await c.change(other)).toMatchObject(added(1));
    expect(await c.change(owner)).toMatchObject(added(2));
  });
});

describe("a term", () => {
  test("is lost to a higher promise, even if the holder has not heard of it", async () => {
    const c = new AtomicCluster();
    const [first, second, third] = c.order;
    await c.change(first);
    const term = Math.floor(c.clock.wallMs()) + 3_600_000;
    for (const at of [second, third]) {
      c.node(at).replication.replica.merge(c.key(KEY), promiseRecord(term));
    }
    expect(await c.costOf(() => c.change(first))).toBe("1 prepares, 2 writes");
    expect(promiseOf(c.node(first).store.rows.get(c.key(KEY).id)?.record ?? null)).toBe(term + 1);
    expect(await c.text(second)).toBe("2");
  });

  test("lies above the reap horizon, so that revisions rise; a damaged horizon blocks none", async () => {
    const c = new AtomicCluster();
    c.reapHorizon = (Math.floor(c.clock.wallMs()) + 3_600_000) * TERM_STEPS;
    const put = await c.put(0, "reaped", "v");
    expect(c.total("atomicRoundsLost")).toBe(0);
    expect(put.status === "ok" && put.stamp > c.reapHorizon).toBe(true);
    c.reapHorizon = STAMP_MAX;
    expect(await c.change(0)).toMatchObject(added(1));
  });
});

test("a term lies above a reap horizon that only the other owners know", async () => {
  const c = new AtomicCluster();
  const horizon = (Math.floor(c.clock.wallMs()) + 3_600_000) * TERM_STEPS;
  for (const at of [1, 2]) Object.assign(c.node(at).replication, { reapHorizon: () => horizon });
  const put = await c.put(0, KEY, "v");
  expect(put.status === "ok" && put.stamp > horizon).toBe(true);
});

test("a vote counts only once its row is durable", async () => {
  const c = new AtomicCluster();
  await c.costOf(() => c.change(0));
  for (const at of [0, 1]) c.node(at).store.autoCommit = false;
  expect(await c.change(0)).toMatchObject(UNKNOWN);
});

test("a get writes before it shows a value that has a higher promise", async () => {
  const c = new AtomicCluster();
  const [first] = c.order;
  await c.costOf(() => c.change(first));
  const promise = promiseRecord(Math.floor(c.clock.wallMs()) + 1);
  for (const { replication } of c.nodes) replication.replica.merge(c.key(KEY), promise);
  expect(await c.costOf(() => c.text(first))).toBe("1 reads, 1 prepares, 1 writes");
  expect(await c.costOf(() => c.text(first))).toBe("1 reads");
});

test("a stopping node starts no further round", async () => {
  const c = new AtomicCluster();
  const pending = c.begin(0);
  await c.pass(0);
  c.node(0).coordinator.atomic.close();
  expect(await c.settle(pending)).toMatchObject(NOT_DONE);
  expect(c.total("atomicWrites")).toBe(0);
});
