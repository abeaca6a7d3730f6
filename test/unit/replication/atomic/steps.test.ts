import { describe, expect, test } from "bun:test";
import type { AtomicOperation } from "../../../../src/core/atomic/apply.ts";
import type { Reject } from "../../../../src/core/atomic/steps.ts";
import { JOB_OUTCOME } from "../../../../src/replication/atomic/forward-message.ts";
import type { JobOutcome } from "../../../../src/replication/atomic/job.ts";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";
import { addOf, GET, putOf, retryOf, writeOf } from "../../../support/atomic-key.ts";
import {
  abortOf,
  attemptOf,
  commitOf,
  finishOf,
  forgetOf,
  lockOf,
  operationOf,
} from "../../../support/transaction-steps.ts";

const A = attemptOf("a");
const B = attemptOf("b");
const ADD = operationOf(addOf(1));
const TIMEOUT_MS = 5_000;

function run(c: AtomicCluster, at: number, operation: AtomicOperation): Promise<JobOutcome> {
  const request = { key: c.key(KEY), operation, timeoutMs: TIMEOUT_MS, isBulk: false, hops: 0 };
  return c.settle(c.node(at).coordinator.atomic.run(request));
}

/** In one round if it can, and without resolving an intent. */
function read(c: AtomicCluster, at: number): Promise<JobOutcome> {
  const budget = { dueMs: c.clock.monotonicMs() + TIMEOUT_MS };
  return c.settle(c.node(at).coordinator.atomic.intents.read(c.key(KEY), budget));
}

test("every step has the same result when it is forwarded to an owner", async () => {
  const commit = commitOf(A, ADD, { index: 2, keys: ["x", "é"], revision: 2 ** 52 });
  const decision = { id: A.id, revision: 2 ** 52, keys: ["x", "é"] };
  const failure = { status: "out-of-range", value: -1, expiresAtMs: 5 } as const;
  const reject: Reject = { step: "reject", attempt: B, retry: retryOf(), index: 31, failure };
  const absent = operationOf({ op: "check" }, { ifNoneMatch: { any: true } });
  const holder = { ...B, progress: 4 };
  const script: readonly (readonly [AtomicOperation, object])[] = [
    [commit, { status: "committed", revision: 2 ** 52, decision }],
    [abortOf(A), { status: "too-late", decision }],
    [lockOf(B, absent), { failure: { status: "precondition-failed", revision: 2 ** 52 } }],
    [lockOf(B, operationOf(putOf("new")), 4), { status: "held", revision: 2 ** 52 + 1 }],
    [writeOf(addOf(1)), { status: "locked", holder }],
    [GET, { status: "read", pending: { holder, decisions: [decision] } }],
    [finishOf(B, 2 ** 52 + 1), { status: "done" }],
    [forgetOf(A), { status: "done" }],
    [commit, { status: "committed", decision: null }],
    [reject, { status: "rejected", index: 31, failure }],
    [abortOf(B), { status: "aborted", fence: 0 }],
    [
      { ...commit, retry: { ...commit.retry, digest: "other" } },
      { refusal: { status: "idempotency-mismatch" } },
    ],
  ];
  for (const place of [0, 3]) {
    const c = new AtomicCluster(4);
    const at = c.order[place] ?? 0;
    for (const [operation, result] of script) {
      expect(await run(c, at, operation)).toMatchObject({ status: "decided", result });
    }
    expect(c.total("atomicForwarded")).toBe(place === 0 ? 0 : script.length);
    expect(await c.text(at)).toBe("new");
  }
});

describe("a get", () => {
  test("shows the intent and the decisions in one round, also at a node without the row", async () => {
    const c = new AtomicCluster(4);
    const [first, , , other = 0] = c.order;
    await run(c, first, commitOf(A, ADD));
    await run(c, first, lockOf(B, ADD));
    await c.pass(10);
    const result = { pending: { holder: B, decisions: [{ id: A.id }] } };
    for (const at of [first, other]) {
      const shows = async () => expect(await read(c, at)).toMatchObject({ result });
      expect(await c.costOf(shows)).toBe("1 reads");
    }
  });

  test("is told of a value that has expired under an intent", async () => {
    const c = new AtomicCluster(4);
    const [first, , , other = 0] = c.order;
    await run(c, first, writeOf(putOf("old"), { ttlMs: 100 }));
    await run(c, first, lockOf(B, operationOf({ op: "check" })));
    await c.pass(200);
    expect(await read(c, other)).toMatchObject({ result: { isOverdue: true } });
  });
});

test("a commit whose votes are lost is repeated, and takes effect once", async () => {
  const c = new AtomicCluster();
  const [first] = c.order;
  await c.change(first);
  let lost = 0;
  c.drop = () => (lost++ < 2 ? "lose-answer" : "deliver");
  const result = { status: "committed", decision: { id: A.id } };
  expect(await run(c, first, commitOf(A, ADD))).toMatchObject({ result });
  expect(c.total("atomicRoundsLost")).toBe(1);
  expect(await c.text(first)).toBe("2");
});

describe("a write that meets an intent", () => {
  const WRITES = [
    ["a single write", writeOf(addOf(1))],
    ["a commit", commitOf(A, ADD)],
  ] as const;

  test.each(WRITES)(
    "%s is certain without another copy, even after a lost round",
    async (_name, write) => {
      const c = new AtomicCluster();
      const [first] = c.order;
      await run(c, first, lockOf(B, ADD));
      let lost = 0;
      c.drop = () => (lost++ < 2 ? "lose-answer" : "deliver");
      const outcome = await run(c, first, write);
      expect(c.total("atomicRoundsLost")).toBe(1);
      expect(outcome).toMatchObject({ result: { status: "locked" } });
      expect(outcome).not.toHaveProperty("mayHaveApplied");
    },
  );

  test.each(WRITES)("%s stays uncertain after a pass without a response", async (_name, write) => {
    const c = new AtomicCluster();
    const [first, second] = c.order;
    await run(c, first, lockOf(B, ADD));
    await c.pass(10);
    c.drop = (_from, _to, kind) => (kind === "pass" ? "lose-answer" : "deliver");
    const outcome = await run(c, second, write);
    expect(outcome).toMatchObject({ result: { status: "locked" }, mayHaveApplied: true });
  });

  test.each(WRITES)(
    "%s stays uncertain if the owner that it was forwarded to says so",
    async (_name, write) => {
      const c = new AtomicCluster(4);
      const [, , , other = 0] = c.order;
      const outcome: JobOutcome = {
        status: "decided",
        result: { status: "locked", holder: { ...B, progress: 0 } },
        acks: { primary: 2, fallback: 0, of: 3 },
        mayHaveApplied: true,
      };
      for (const { handlers } of c.nodes) handlers.pass = () => JOB_OUTCOME.encode(outcome);
      expect(await run(c, other, write)).toEqual(outcome);
      expect(c.total("atomicForwarded")).toBe(1);
    },
  );
});
