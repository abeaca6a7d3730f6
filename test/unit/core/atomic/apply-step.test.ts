import { describe, expect, test } from "bun:test";
import { ballotOf } from "../../../../src/core/atomic/columns.ts";
import { LaneLender } from "../../../../src/core/atomic/lanes.ts";
import { RECEIPT_LIMITS, type ReceiptLimits } from "../../../../src/core/atomic/ledger.ts";
import type { Reject } from "../../../../src/core/atomic/steps.ts";
import { ledgerSweep } from "../../../../src/core/atomic/sweep.ts";
import { bytesToHex } from "../../../../src/core/base/bytes.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  GRACE_DEFAULT_MS,
  KEY_BYTES_MAX,
  RECEIPT_LIFE_MS,
  TRANSACTION_KEYS_MAX,
} from "../../../../src/core/base/limits.ts";
import {
  hasDecisions,
  hasIntent,
  isPending,
  pendingOf,
} from "../../../../src/core/intents/pending-rows.ts";
import { splitLedger } from "../../../../src/core/intents/traces-codec.ts";
import { LEDGER_COLUMN, siblingIn } from "../../../../src/core/records/atomic-columns.ts";
import { deadSinceMs } from "../../../../src/core/records/reap.ts";
import { encodeBody, encodeHead } from "../../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import {
  AtomicKey,
  addOf,
  GET,
  putOf,
  retryOf,
  revisionOf,
  START_MS,
  writeOf,
} from "../../../support/atomic-key.ts";
import { expectGolden } from "../../../support/golden.ts";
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
const B = attemptOf("b", { stamp: START_MS + 1 });
const C = attemptOf("c", { stamp: START_MS + 2 });
const PUT = operationOf(putOf("new"));
const ADD = operationOf(addOf(1));
const CHECK = operationOf({ op: "check" });
const IF_ABSENT = { ifNoneMatch: { any: true } } as const;
const ABORTED = { status: "aborted" };

const ledgerOf = ({ row }: AtomicKey) => siblingIn(row, LEDGER_COLUMN)?.value as Uint8Array;
const tracesOf = (key: AtomicKey) => splitLedger(ledgerOf(key)).traces;

function keyWith(text: string, expiresAtMs = 0): AtomicKey {
  const key = new AtomicKey();
  key.run(writeOf(putOf(text, expiresAtMs)));
  return key;
}

function keyLimitedTo(limits: Partial<ReceiptLimits>): AtomicKey {
  const key = new AtomicKey();
  key.receipts = { ...RECEIPT_LIMITS, ...limits };
  return key;
}

describe("a lock", () => {
  test("leaves the value alone until a finish stores its own under the decision's revision", () => {
    const key = keyWith("old");
    const before = revisionOf(key.run(GET));
    const revision = revisionOf(key.run(lockOf(A, PUT)));
    expect(revision).toBeGreaterThan(before);
    expect(key.run(GET)).toMatchObject({ value: { stamp: before }, pending: { holder: A } });
    expect(key.text()).toBe("old");
    // The finish comes when this key's own next revision would be higher.
    key.nowMs += 1_000;
    key.run(finishOf(A, revision));
    const value = { stamp: revision, contentType: "text/x-test", metadata: '{"m":1}' };
    expect(key.run(GET)).toEqual({ status: "read", value: expect.objectContaining(value) });
    expect(key.text()).toBe("new");
  });

  test("of a key without a row returns a revision above all that was reaped, whatever the clock says", () => {
    const key = new AtomicKey();
    key.nowMs -= 60_000;
    expect(revisionOf(key.run(lockOf(A, PUT)))).toBe(key.ballot);
  });

  test.each([
    [operationOf({ op: "check" }, IF_ABSENT), "precondition-failed"],
    [operationOf(addOf(1, { max: 5 })), "out-of-range"],
    [operationOf(addOf(Number.MAX_SAFE_INTEGER)), "not-a-number"],
  ])("whose operation fails leaves no intent (%#)", (operation, status) => {
    const key = keyWith("5");
    expect(key.run(lockOf(A, operation))).toMatchObject({ status: "failed", failure: { status } });
    expect(hasIntent(key.row)).toBe(false);
  });

  test("of a check stops writes, commits and other locks, and its finish keeps the revision", () => {
    const key = keyWith("5");
    const before = revisionOf(key.run(GET));
    const revision = revisionOf(key.run(lockOf(A, CHECK)));
    const write = writeOf(addOf(1));
    for (const operation of [write, writeOf({ op: "take" }), lockOf(B, PUT), commitOf(B, PUT)]) {
      expect(key.run(operation)).toEqual({ status: "locked", holder: { ...A, progress: 0 } });
    }
    key.run(finishOf(A, revision));
    expect(revisionOf(key.run(GET))).toBe(before);
    expect(key.run(write)).toMatchObject({ status: "added", value: 6 });
    expect(key.run(commitOf(B, PUT)).status).toBe("committed");
  });

  test("does not hide the receipt of an earlier write", () => {
    const key = new AtomicKey();
    const write = writeOf(addOf(1));
    const first = key.run(write);
    key.run(lockOf(A, PUT));
    expect(key.run(write)).toEqual(first);
  });

  test("that is repeated writes only to show progress, which never goes back", () => {
    const key = new AtomicKey();
    key.run(lockOf(A, ADD, 1));
    key.run(lockOf(A, ADD, 3));
    const ballot = ballotOf(key.row);
    expect(key.run(lockOf(A, ADD, 2)).status).toBe("held");
    expect(ballotOf(key.row)).toBe(ballot);
    expect(pendingOf(key.row)?.holder?.progress).toBe(3);
  });

  test("keeps a value from expiring, and a get is told", () => {
    const key = keyWith("old", START_MS + 10);
    key.run(lockOf(A, CHECK));
    expect(key.run(GET)).not.toHaveProperty("isOverdue");
    key.nowMs += 10;
    expect(key.run(GET)).toMatchObject({ value: { deleted: false }, isOverdue: true });
    const [, read] = key.batch([finishOf(A), GET]);
    expect(read).toEqual({ status: "read", value: expect.objectContaining({ deleted: true }) });
  });

  test("displaces a taken value that does not fit beside its own, and the take is not repeated", () => {
    const key = keyWith("v".repeat(ATOMIC_VALUE_BYTES_MAX));
    const take = writeOf({ op: "take" });
    key.run(take);
    key.batch([lockOf(A, PUT), finishOf(A)]);
    expect(key.run(take).status).toBe("taken");
    key.run(lockOf(B, operationOf(putOf("v".repeat(2_000)))));
    expect(key.run(take).status).toBe("receipt-dropped");
  });
});

describe("a finish", () => {
  test("without a verdict stores nothing, and that of another attempt changes nothing", () => {
    const key = keyWith("old");
    const revision = revisionOf(key.run(lockOf(A, PUT)));
    const ballot = ballotOf(key.row);
    key.batch([finishOf(B, revision), finishOf(B), forgetOf(A)]);
    expect(ballotOf(key.row)).toBe(ballot);
    key.batch([finishOf(A), finishOf(A, revision)]);
    expect(key.text()).toBe("old");
    expect(isPending(key.row)).toBe(false);
  });

  test("does not apply an add again after a late copy of its lock", () => {
    const key = keyWith("5");
    const finish = finishOf(A, revisionOf(key.run(lockOf(A, ADD))));
    key.batch([finish, lockOf(A, ADD), finish]);
    expect(key.text()).toBe("6");
    expect(hasIntent(key.row)).toBe(false);
  });

  test("of a delete leaves a tombstone with the decision's revision", () => {
    const key = keyWith("old");
    const revision = revisionOf(key.run(lockOf(A, operationOf({ op: "delete" })))) + 5;
    key.run(finishOf(A, revision));
    expect(key.run(GET)).toMatchObject({ value: { deleted: true, stamp: revision } });
  });

  test.each([
    ["a put's TTL starts at the decision", putOf("1", 1), "5", START_MS + 1_500],
    ["so does that of an add that creates its key", addOf(1), null, START_MS + 1_500],
    ["another add keeps the key's expiry", addOf(1), "5", START_MS + 9_000],
  ])("%s", (_name, change, text, expiresAtMs) => {
    const key = text === null ? new AtomicKey() : keyWith(text, START_MS + 9_000);
    const revision = revisionOf(key.run(lockOf(A, operationOf(change, { ttlMs: 1_000 }))));
    key.nowMs += 700;
    key.run(finishOf(A, revision, START_MS + 500));
    expect(key.run(GET)).toMatchObject({ value: { deleted: false, expiresAtMs } });
  });
});

describe("a commit", () => {
  test("stores the value, the receipt and the decision, under the highest revision of all keys", () => {
    const key = keyWith("old");
    key.splitMs = 300;
    const revision = key.ballot + 5_000;
    const decision = { id: A.id, revision, startMs: START_MS, keys: ["other"] };
    const commit = commitOf(A, { ...PUT, ttlMs: 1_000 }, { revision });
    expect(key.run(commit)).toEqual({ status: "committed", revision, decision });
    expect(key.run(GET)).toMatchObject({
      value: { stamp: revision, expiresAtMs: START_MS + 1_000 },
      pending: { holder: null, decisions: [decision] },
    });
    expect(key.run(abortOf(A))).toEqual({ status: "too-late", decision });
    expect(revisionOf(key.run(commitOf(B, PUT, { revision: 1 })))).toBe(revision + 1);
  });

  test("takes effect once, also within one batch and after its decision is forgotten", () => {
    const key = new AtomicKey();
    const commit = commitOf(A, ADD);
    const [first, second, , third] = key.batch([commit, commit, forgetOf(A), commit]);
    expect(second).toEqual(first);
    expect(third).toEqual({ ...first, decision: null } as typeof third);
    expect(key.text()).toBe("1");
  });

  test("of a retry gets the first attempt's decision, and cannot commit when that receipt has expired", () => {
    const key = new AtomicKey();
    const commit = commitOf(A, ADD);
    const first = key.run(commit);
    key.nowMs += RECEIPT_LIFE_MS - 1;
    const retry = { ...commit, attempt: attemptOf("retry", { stamp: key.nowMs }) };
    expect(key.run(retry)).toEqual(first);
    key.nowMs += 1;
    expect(key.run(retry)).toMatchObject(ABORTED);
    expect(key.text()).toBe("1");
  });

  test("finds its decision after the fence has passed it and its receipt was evicted", () => {
    const key = keyLimitedTo({ max: 1, marksMax: 0 });
    const commit = commitOf(A, ADD, { retry: retryOf({ issuedMs: START_MS }) });
    const first = key.run(commit);
    key.batch([abortOf(B), writeOf(addOf(1), { retry: retryOf({ issuedMs: START_MS + 1 }) })]);
    expect(key.run(commit)).toEqual(first);
    key.run(forgetOf(A));
    expect(key.run(commit)).toMatchObject({ refusal: { status: "receipt-dropped" } });
    expect(key.text()).toBe("2");
  });

  test("in a lent lane is shut out by the lane's next write", () => {
    const key = new AtomicKey();
    const lender = new LaneLender("x".repeat(16));
    const commit = commitOf(A, ADD, { retry: lender.lend("k", START_MS) });
    lender.giveBack("k", commit.retry);
    key.run(writeOf(addOf(5), { retry: lender.lend("k", START_MS) }));
    expect(key.run(commit)).toMatchObject({ refusal: { status: "sequence-outdated" } });
    expect(key.text()).toBe("5");
  });

  test.each([
    ["too-many-lanes", retryOf({ lane: "other" })],
    ["sequence-outdated", retryOf({ lane: "lane", sequence: 2 })],
    ["idempotency-mismatch", retryOf({ lane: "lane", sequence: 1, digest: "other" })],
  ])("that got %s cannot commit once the reason has gone", (status, retry) => {
    const key = keyLimitedTo({ max: 1 });
    key.run(writeOf(addOf(5), { retry }));
    key.nowMs += RECEIPT_LIFE_MS - 1;
    const attempt = attemptOf("late", { stamp: key.nowMs });
    const commit = commitOf(attempt, ADD, { retry: retryOf({ lane: "lane", sequence: 1 }) });
    expect(key.run(commit)).toMatchObject({ status: "refused", refusal: { status } });
    key.nowMs += 1;
    expect(key.run(commit)).toMatchObject(ABORTED);
    expect(key.text()).toBe("5");
  });

  test("is refused for good by a key with too many decisions, unless it has no other keys", () => {
    const key = keyLimitedTo({ decisionsMax: 1 });
    key.run(commitOf(A, ADD));
    const commit = commitOf(B, ADD);
    expect(key.run(commit)).toMatchObject({ refusal: { status: "too-many-decisions" } });
    const alone = commitOf(attemptOf("alone"), ADD, { keys: [] });
    expect(key.run(alone)).toMatchObject({ status: "committed", decision: null });
    key.run(forgetOf(A));
    expect(key.run(commit)).toMatchObject(ABORTED);
    expect(key.run({ ...commit, attempt: C }).status).toBe("committed");
  });

  test("with the longest keys fits, but not twice", () => {
    const key = new AtomicKey();
    const keys = new Array<string>(TRANSACTION_KEYS_MAX - 1).fill("k".repeat(KEY_BYTES_MAX));
    const results = key.batch([commitOf(A, ADD, { keys }), commitOf(B, ADD, { keys })]);
    expect(results.map(({ status }) => status)).toEqual(["committed", "refused"]);
  });

  test("whose operation fails stays rejected when the key has changed", () => {
    const key = keyWith("-5");
    const commit = commitOf(A, operationOf(addOf(-1, { min: -5 })), { index: 3 });
    const failure = { status: "out-of-range", value: -5, expiresAtMs: 0 } as const;
    expect(key.run(commit)).toEqual({ status: "rejected", index: 3, failure });
    key.run(writeOf(putOf("9")));
    expect(key.run({ ...commit, attempt: B })).toEqual({ status: "rejected", index: 3, failure });
    expect(key.run(writeOf(addOf(1), { retry: commit.retry })).status).toBe("idempotency-mismatch");
    expect(hasDecisions(key.row)).toBe(false);
  });
});

describe("a failure at another key", () => {
  const failure = { status: "precondition-failed", revision: 17 } as const;
  const commit = commitOf(A, ADD);
  const reject: Reject = { step: "reject", attempt: B, retry: commit.retry, index: 31, failure };

  test("becomes the result of every attempt, even at a primary that is locked", () => {
    const key = new AtomicKey();
    const [, rejected, , late] = key.batch([lockOf(C, CHECK), reject, finishOf(C), commit]);
    expect(rejected).toEqual({ status: "rejected", index: 31, failure });
    expect(late).toEqual(rejected);
    expect(key.text()).toBeNull();
  });

  test("is not the result if an earlier attempt has committed", () => {
    const [first, second] = new AtomicKey().batch([commit, reject]);
    expect(second).toEqual(first);
  });
});

describe("an abort", () => {
  test("stops its attempt and no other, and leaves no receipt", () => {
    const key = new AtomicKey();
    const commit = commitOf(B, ADD);
    expect(key.batch([abortOf(B), commit])).toMatchObject([ABORTED, ABORTED]);
    expect(key.run({ ...commit, attempt: A }).status).toBe("committed");
  });

  test("beyond the limit turns the lowest stamp into the fence", () => {
    const key = keyLimitedTo({ marksMax: 1 });
    expect(key.batch([abortOf(C), abortOf(A)])).toMatchObject([{ fence: 0 }, { fence: A.stamp }]);
    expect(tracesOf(key).marks).toEqual([{ id: C.id, stamp: C.stamp }]);
    const results = key.batch([A, C, B].map((attempt) => commitOf(attempt, ADD)));
    expect(results.map(({ status }) => status)).toEqual(["aborted", "aborted", "committed"]);
  });

  test("always writes, so that the row is not quiet while its attempt lives", () => {
    const key = keyLimitedTo({ marksMax: 0 });
    for (const step of [abortOf(B), abortOf(B), abortOf(A), commitOf(A, ADD)]) {
      expect(key.run(step)).toMatchObject(ABORTED);
      expect(ballotOf(key.row)).toBe(key.ballot);
    }
  });

  test("leaves only the fence after a receipt's life", () => {
    const key = new AtomicKey();
    key.batch([abortOf(A), abortOf(B)]);
    key.nowMs += RECEIPT_LIFE_MS + 1;
    key.run(writeOf(addOf(1)));
    expect(tracesOf(key)).toMatchObject({ marks: [], fence: B.stamp });
    expect(key.run(commitOf(A, ADD))).toMatchObject(ABORTED);
  });
});

describe("the ledger", () => {
  const DELETE = operationOf({ op: "delete" });

  test.each([
    ["an intent", lockOf(A, operationOf(putOf("v".repeat(600)))), finishOf(A), [true, false]],
    ["a decision", commitOf(A, DELETE, { keys: ["k".repeat(500)] }), forgetOf(A), [false, true]],
  ])(
    "with %s shows that in its head, and is neither swept nor reaped",
    (_name, begin, end, flags) => {
      const key = new AtomicKey();
      key.run(begin);
      key.nowMs += 2 * GRACE_DEFAULT_MS;
      const row = key.row as CausalRecord;
      expect([hasIntent(row), hasDecisions(row)]).toEqual(flags);
      expect(ledgerSweep(row, key.nowMs)).toBeNull();
      expect(deadSinceMs(row)).toBe(Number.POSITIVE_INFINITY);
      key.run(writeOf({ op: "delete" }));
      expect(isPending(key.row)).toBe(true);
      key.run(end);
      expect(isPending(key.row)).toBe(false);
      expect(deadSinceMs(key.row as CausalRecord)).toBeLessThanOrEqual(key.nowMs + RECEIPT_LIFE_MS);
      expect(ledgerOf(key)[0]).toBe(1);
    },
  );

  test("keeps its format", () => {
    const retry = (lane: string) => retryOf({ lane, issuedMs: START_MS });
    const failure = { status: "out-of-range", value: -2, expiresAtMs: 0 } as const;
    const histories = {
      "a checked key": [lockOf(A, CHECK)],
      "a key to delete": [lockOf(A, DELETE)],
      "every trace": [
        commitOf(attemptOf("first"), ADD, { retry: retry("1"), keys: ["x", "yz"] }),
        { step: "reject", attempt: attemptOf("second"), retry: retry("2"), index: 2, failure },
        abortOf(A),
        abortOf(B),
        lockOf(C, { ...PUT, ttlMs: 1_000 }, 3),
      ],
    } as const;
    const lines = Object.entries(histories).map(([name, steps]) => {
      const key = keyLimitedTo({ marksMax: 1 });
      key.batch(steps);
      const row = key.row as CausalRecord;
      return `# ${name}\nhead ${bytesToHex(encodeHead(row))}\nbody ${bytesToHex(encodeBody(row))}\n`;
    });
    expectGolden("transaction-record.txt", lines.join("\n"));
  });
});
