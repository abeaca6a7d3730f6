import { describe, expect, test } from "bun:test";
import { sleep } from "../../../../src/env/worker.ts";
import type { JobOutcome } from "../../../../src/replication/atomic/job.ts";
import { laneOf, NEVER, TransactionCluster } from "../../../support/transaction-cluster.ts";

const ABSENT = { ifNoneMatch: { any: true } } as const;
const ACKS = { primary: 1, fallback: 0, of: 3 };
const LOST: JobOutcome = {
  status: "quorum-not-reached",
  acks: ACKS,
  needed: 2,
  indeterminate: true,
};

/** Node 0 dies in a transfer from a to b, just before its first step of this name. */
async function diedBefore(step: string, c = new TransactionCluster()): Promise<TransactionCluster> {
  c.intercept(0, (name, _key, run) => (name === step ? NEVER : run()));
  void c.begin(0, [c.add("a", -1), c.add("b", 1)], { retry: laneOf("first") });
  await c.pass(100);
  return c;
}

describe("without faults", () => {
  test("a transaction writes its keys with one revision, and leaves nothing behind", async () => {
    const c = new TransactionCluster(5);
    const outcome = await c.transact(0, [c.check("x", ABSENT), c.set("a", "1"), c.add("b", 2)]);
    if (outcome.status !== "committed") throw new Error(outcome.status);
    for (const key of ["a", "b"]) {
      expect(await c.get(4, key)).toMatchObject({ chosen: [{ stamp: outcome.revision }] });
    }
    expect(await c.settle(c.together(1, "a", "x", "b"))).toEqual(["1", null, "2"]);
    await c.pass(100);
    for (const key of ["a", "b", "x"]) expect(await c.pending(2, key)).toBeUndefined();
    expect(c.total("intentReads")).toBe(0);
  });

  test("a refusal names its operation, stores nothing, and is repeated for a retry", async () => {
    const c = new TransactionCluster();
    const operations = [c.add("a", 1), c.set("c", "1"), c.add("b", -1, 0)];
    const refusal = { status: "refused", index: 2, failure: { status: "out-of-range", value: 0 } };
    expect(await c.transact(0, operations, { retry: laneOf("x") })).toMatchObject(refusal);
    await c.put(1, "b", "5");
    expect(await c.transact(2, operations, { retry: laneOf("x") })).toMatchObject(refusal);
    expect(await c.settle(c.together(1, "a", "b", "c"))).toEqual([null, "5", null]);
  });

  test("a retry gets the first result, although its condition no longer holds", async () => {
    const c = new TransactionCluster();
    const operations = [c.add("a", 1), c.set("b", "1", ABSENT)];
    const first = await c.transact(0, operations, { retry: laneOf("x") });
    expect(first.status).toBe("committed");
    expect(await c.transact(1, operations, { retry: laneOf("x") })).toEqual(first);
    expect(await c.text(2, "a")).toBe("1");
  });
});

describe("after the coordinator's death", () => {
  test("a get shows the old value before the commit, and waits for nothing", async () => {
    const c = await diedBefore("commit");
    const startMs = c.clock.monotonicMs();
    expect(await c.text(1, "b")).toBeNull();
    expect(c.clock.monotonicMs() - startMs).toBeLessThan(100);
    expect((await c.pending(1, "b"))?.holder).not.toBeNull();
  });

  test("a get whose primary does not respond ends when the intent is dropped", async () => {
    const c = await diedBefore("commit");
    const { intents } = c.node(1).coordinator.atomic;
    const read = intents.read.bind(intents);
    intents.read = (key, ...rest) => (key.text === "a" ? NEVER : read(key, ...rest));
    const id = (await c.pending(2, "b"))?.holder?.id ?? "";
    const get = c.together(1, "b");
    await c.pass(500);
    void intents.finish([c.key("b")], id, null, intents.afterwards());
    expect(await c.settle(get)).toEqual([null]);
  });

  test("a get finishes a committed key", async () => {
    const c = await diedBefore("finish");
    expect(await c.text(1, "b")).toBe("1");
    expect(await c.pending(1, "b")).toBeUndefined();
  });

  test.each([
    ["commit", [null, "10"]],
    ["finish", ["-1", "11"]],
  ])("a write ends the attempt that stalled before its %s", async (step, values) => {
    const c = await diedBefore(step);
    const { content: _, ...terms } = c.putRequest("b", "");
    const change = { op: "add", by: 10, min: null, max: null, expiresAtMs: 0 } as const;
    const added = await c.settle(c.node(1).coordinator.change({ ...terms, change }));
    expect(added.status).toBe("added");
    expect(await c.settle(c.together(2, "a", "b"))).toEqual(values);
  });

  test.each(["commit", "finish"])("a retry takes effect once, before its %s", async (step) => {
    const c = await diedBefore(step);
    const retried = await c.transact(1, [c.add("a", -1), c.add("b", 1)], {
      retry: laneOf("first"),
    });
    expect(retried.status).toBe("committed");
    await c.pass(100);
    expect([await c.pending(2, "a"), await c.pending(2, "b")]).toEqual([undefined, undefined]);
    expect(await c.settle(c.together(2, "a", "b"))).toEqual(["-1", "1"]);
  });

  test("a get of a value that has expired under an intent ends the attempt first", async () => {
    const c = new TransactionCluster();
    await c.put(1, "b", "5", { expiresAtMs: Math.floor(c.clock.wallMs()) + 500 });
    await diedBefore("commit", c);
    await c.pass(500);
    expect(await c.text(1, "b")).toBeNull();
    expect(await c.pending(1, "b")).toBeUndefined();
  });
});

test.each([
  ["may have applied", true, { status: "quorum-not-reached", indeterminate: true }],
  ["has not applied", undefined, { status: "overloaded" }],
] as const)(
  "a failure after a clear abort still tells whether an earlier commit %s",
  async (_name, mayHaveApplied, expected) => {
    const c = new TransactionCluster();
    const aborted = {
      status: "decided",
      result: { status: "aborted", fence: 0 },
      acks: ACKS,
    } as const;
    const responses: JobOutcome[] = [
      { ...aborted, mayHaveApplied },
      aborted,
      { status: "overloaded" },
    ];
    c.intercept(0, (step, _key, run) => {
      const response = step === "commit" ? responses.shift() : undefined;
      return response === undefined ? run() : Promise.resolve(response);
    });
    expect(await c.transact(0, [c.add("a", -1), c.add("b", 1)])).toMatchObject(expected);
    expect(responses).toEqual([]);
  },
);

describe("a timeout", () => {
  test("is determinate for a request that only waited", async () => {
    const c = await diedBefore("commit");
    const timeout = { status: "quorum-not-reached", indeterminate: false, isContended: true };
    const options = { timeoutMs: 300 };
    expect(await c.put(1, "b", "1", options)).toMatchObject(timeout);
    expect(await c.transact(1, [c.add("c", 1), c.add("b", 1)], options)).toMatchObject(timeout);
    expect(await c.transact(2, [c.add("b", 1), c.add("c", 1)], options)).toMatchObject(timeout);
  });

  test("is indeterminate for a write that met an intent while a copy of it may have applied", async () => {
    const c = await diedBefore("commit");
    const { atomic } = c.node(1).coordinator;
    const run = atomic.run.bind(atomic);
    let runs = 0;
    atomic.run = async (request) => {
      const outcome = await run(request);
      return runs++ === 0 && outcome.status === "decided"
        ? { ...outcome, mayHaveApplied: true }
        : outcome;
    };
    expect(await c.put(1, "b", "1", { timeoutMs: 300 })).toMatchObject({ indeterminate: true });
  });

  test("is indeterminate after a commit, whose intents only the primary may void", async () => {
    const c = new TransactionCluster();
    c.intercept(0, (step, _key, run) => (step === "commit" ? run().then(() => LOST) : run()));
    const outcome = await c.transact(0, [c.add("a", -1), c.add("b", 1)]);
    expect(outcome).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    await c.pass(100);
    expect(await c.pending(1, "b")).toBeUndefined();
    expect(await c.settle(c.together(1, "a", "b"))).toEqual(["-1", "1"]);
  });

  test("is indeterminate, and keeps the decision, while a key cannot be finished", async () => {
    const c = new TransactionCluster();
    const full: JobOutcome = { status: "disk-full", disk: "all" };
    c.intercept(0, (step, _key, run) => (step === "finish" ? Promise.resolve(full) : run()));
    const outcome = await c.transact(0, [c.add("a", -1), c.add("b", 1)]);
    expect(outcome).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    await c.pass(10_000);
    expect((await c.pending(1, "a"))?.decisions).toHaveLength(1);
  });
});

describe("under contention", () => {
  test("a node's own transactions on a key queue, and none is repeated", async () => {
    const c = new TransactionCluster();
    const transfers = Array.from({ length: 10 }, (_, i) =>
      c.begin(0, i % 2 ? [c.add("a", 1), c.add("b", 2)] : [c.add("b", 1), c.add("a", 2)]),
    );
    for (const { status } of await c.settle(Promise.all(transfers)))
      expect(status).toBe("committed");
    expect(await c.settle(c.together(1, "a", "b"))).toEqual(["15", "15"]);
    expect([c.total("transactionRestarts"), c.total("intentWaits")]).toEqual([0, 0]);
  });

  test("a request does not start with less time than was too little for the one before it", async () => {
    const c = new TransactionCluster();
    let commits = 0;
    c.intercept(0, async (step, _key, run) => {
      if (step === "commit" && commits++ === 0) await sleep(c.clock, 5_000);
      return await run();
    });
    const transfer = () => c.begin(0, [c.add("a", 1), c.add("b", 1)]);
    void transfer();
    await c.pass(2_000);
    expect(await c.settle(transfer())).toMatchObject({ isContended: true, indeterminate: false });
    expect(commits).toBe(1);
    expect((await c.settle(transfer())).status).toBe("committed");
  });

  test("transactions that share only their primary do not queue", async () => {
    const c = new TransactionCluster();
    const all = Array.from({ length: 10 }, (_, i) =>
      c.begin(0, [c.set(`k${i}`, ""), c.add("n", 1)]),
    );
    await c.settle(Promise.all(all));
    expect([await c.text(1, "n"), c.total("transactionsQueued")]).toEqual(["10", 0]);
  });

  test("two transactions that lock each other's primary need no stall timeout", async () => {
    const c = new TransactionCluster();
    const both = [
      c.begin(0, [c.add("a", 1), c.add("b", 1)]),
      c.begin(1, [c.add("b", 1), c.add("a", 1)]),
    ];
    await c.settle(Promise.all(both));
    expect(await c.settle(c.together(2, "a", "b"))).toEqual(["2", "2"]);
    expect(c.total("intentsAborted")).toBe(0);
  });

  test("an attempt whose keys keep responding is not aborted, however long it takes", async () => {
    const c = new TransactionCluster();
    const slow = ["c", "d", "e", "f", "g"];
    const unlocked = new Set(slow);
    c.intercept(0, async (step, key, run) => {
      if (step === "lock" && unlocked.delete(key))
        await sleep(c.clock, 600 * (slow.indexOf(key) + 1));
      return await run();
    });
    const long = c.begin(0, [c.add("a", 1), c.add("b", 1), ...slow.map((key) => c.add(key, 1))]);
    await c.pass(100);
    expect((await c.put(1, "b", "7")).status).toBe("ok");
    expect((await c.settle(long)).status).toBe("committed");
    expect([c.total("intentsAborted"), await c.text(2, "b")]).toEqual([0, "7"]);
  });

  test("a waiter whose own polls are slow does not abort an attempt that is as slow", async () => {
    const c = new TransactionCluster();
    for (const at of [0, 1]) {
      const { atomic } = c.node(at).coordinator;
      const run = atomic.run.bind(atomic);
      atomic.run = (request) => sleep(c.clock, at === 0 ? 2_000 : 600).then(() => run(request));
    }
    const options = { timeoutMs: 20_000 };
    const slow = c.begin(0, [c.add("a", 1), c.add("b", 1)], { timeoutMs: 4_900 });
    await c.pass(1_500);
    const steps: string[] = [];
    c.intercept(1, (step, _key, run) => {
      steps.push(step);
      return run();
    });
    void c.node(1).coordinator.put({ ...c.putRequest("b", "7"), ...options });
    await c.pass(2_400);
    expect([c.total("intentWaits"), steps]).toEqual([1, []]);
    await c.settle(slow);
  });

  test("an outdated condition is rejected at the primary while another request has the turn", async () => {
    const c = new TransactionCluster();
    await c.put(0, "b", "1");
    c.intercept(0, (step, key, run) => (step === "commit" && key === "a" ? NEVER : run()));
    void c.begin(0, [c.add("a", 1), c.add("b", 1)]);
    await c.pass(100);
    const operations = [c.add("c", 1), c.set("b", "2", ABSENT)];
    const refusal = { status: "refused", index: 1, failure: { status: "precondition-failed" } };
    const options = { retry: laneOf("x"), timeoutMs: 500 };
    expect(await c.transact(0, operations, options)).toMatchObject(refusal);
    // Only the receipt can tell this, because the request alone would now succeed.
    expect(await c.transact(1, [c.add("c", 1)], options)).toMatchObject(refusal);
  });

  test("conditions that a commit outdates are rejected without a lock", async () => {
    const c = new TransactionCluster();
    let locks = 0;
    c.intercept(0, (step, _key, run) => {
      if (step === "lock") locks++;
      return run();
    });
    const all = Array.from({ length: 20 }, (_, i) =>
      c.begin(0, [c.add(`k${i}`, 1), c.set("b", "", ABSENT)]),
    );
    const statuses = (await c.settle(Promise.all(all))).map(({ status }) => status);
    expect(statuses).toEqual(["committed", ...new Array(19).fill("refused")]);
    expect(locks).toBeLessThanOrEqual(3);
  });

  test("a read of several keys succeeds although one of them changes before each get", async () => {
    const c = new TransactionCluster();
    await c.put(0, "a", "text");
    const { atomic } = c.node(1).coordinator;
    const committed = atomic.committed.bind(atomic);
    atomic.committed = async (key, budget) => {
      if (key.text === "n") await c.begin(2, [c.add("n", 1)]);
      return await committed(key, budget);
    };
    expect(await c.settle(c.together(1, "a", "n", "missing"))).toEqual(["text", "2", null]);
  });

  test("a read of several keys sees no transaction in part", async () => {
    const c = new TransactionCluster();
    await c.transact(0, [c.add("a", 0), c.add("b", 0)]);
    const { atomic } = c.node(1).coordinator;
    const committed = atomic.committed.bind(atomic);
    let transfers = 0;
    // A transfer falls between the two gets of each of the first passes.
    atomic.committed = async (key, budget) => {
      if (key.text === "b" && transfers++ < 4) {
        await sleep(c.clock, 20);
        await c.begin(2, [c.add("a", -1), c.add("b", 1)], { timeoutMs: 100 });
      }
      return await committed(key, budget);
    };
    const [a, b] = await c.settle(c.together(1, "a", "b"));
    expect(Number(a)).toBeLessThanOrEqual(-3);
    expect(Number(a) + Number(b)).toBe(0);
  });
});
