import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { AtomicOperation } from "../../../src/core/atomic/apply.ts";
import { LaneLender } from "../../../src/core/atomic/lanes.ts";
import { decodeLedger, emptyPools, encodeLedger } from "../../../src/core/atomic/ledger-codec.ts";
import { byteString } from "../../../src/core/base/bytes.ts";
import { FormatError } from "../../../src/core/base/errors.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  CONTENT_TYPE_BYTES_MAX,
  DECISIONS_BYTES_MAX,
  EXPIRES_AT_LAST_MS,
  KEY_BYTES_MAX,
  LARGE_VALUE_BYTES,
  MARKS_MAX,
  METADATA_BYTES_MAX,
  RECEIPT_LIFE_MS,
  RECEIPTS_MAX,
  TRANSACTION_KEYS_MAX,
} from "../../../src/core/base/limits.ts";
import { ATTEMPT_ID_BYTES, type Staged } from "../../../src/core/intents/attempt.ts";
import {
  isAborted,
  type Mark,
  NO_TRACES,
  type Traces,
  withMark,
  withoutMarksUntil,
} from "../../../src/core/intents/traces.ts";
import { decisionsBytes, joinLedger, splitLedger } from "../../../src/core/intents/traces-codec.ts";
import { LEDGER_COLUMN, siblingIn } from "../../../src/core/records/atomic-columns.ts";
import { AtomicKey, addOf, retryOf, START_MS, writeOf } from "../../support/atomic-key.ts";
import {
  abortOf,
  attemptOf,
  commitOf,
  finishOf,
  forgetOf,
  lockOf,
  operationOf,
} from "../../support/transaction-steps.ts";

const SEED = 108;
const MOST = Number.MAX_SAFE_INTEGER;
const RECEIPTS = encodeLedger(emptyPools());

const count = fc.maxSafeNat();
const text = fc.string({ unit: "grapheme", maxLength: 8 });
const id = fc
  .uint8Array({ minLength: ATTEMPT_ID_BYTES, maxLength: ATTEMPT_ID_BYTES })
  .map((bytes) => byteString(bytes));
const staged: fc.Arbitrary<Staged> = fc.oneof(
  fc.constantFrom<Staged>({ op: "check" }, { op: "delete" }),
  fc.record({
    op: fc.constant("put" as const),
    value: fc.uint8Array(),
    contentType: text,
    metadata: text,
    expiresAtMs: count,
    ttlMs: count,
  }),
);
const holder = fc.record({
  id,
  stamp: count,
  arrivedMs: count,
  rank: count,
  progress: count,
  primary: text,
});
const decision = fc.record({
  id,
  revision: count,
  startMs: count,
  keys: fc.array(text, { maxLength: 4 }),
});
const traces: fc.Arbitrary<Traces> = fc.record({
  intent: fc.option(fc.record({ holder, staged }), { freq: 2 }),
  decisions: fc.array(decision, { maxLength: 2 }),
  marks: fc.array(fc.record({ id, stamp: count }), { maxLength: 2 }),
  fence: fc.oneof(fc.constant(0), count),
});

function decode(bytes: Uint8Array): void {
  decodeLedger(splitLedger(bytes).receipts);
}

test("traces come back from their bytes, and without any the bytes are the receipts alone", async () => {
  await fc.assert(
    fc.property(traces, (one) => {
      expect(splitLedger(joinLedger(one, RECEIPTS))).toEqual({ traces: one, receipts: RECEIPTS });
    }),
    { seed: SEED, numRuns: 150 },
  );
  expect(joinLedger({ ...NO_TRACES }, RECEIPTS)).toBe(RECEIPTS);
});

test("a truncated or extended ledger is refused, and a damaged one throws nothing but a FormatError", async () => {
  await fc.assert(
    fc.property(traces, fc.nat(), fc.nat(255), (one, position, byte) => {
      const bytes = joinLedger(one, RECEIPTS);
      const at = position % bytes.length;
      expect(() => decode(bytes.subarray(0, at))).toThrow(FormatError);
      expect(() => decode(Uint8Array.of(...bytes, byte))).toThrow(FormatError);
      try {
        decode(bytes.with(at, byte));
      } catch (error) {
        expect(error).toBeInstanceOf(FormatError);
      }
    }),
    { seed: SEED, numRuns: 150 },
  );
});

test("an attempt stays aborted however marks are evicted, and the marks stay within their limit", async () => {
  const event = fc.record({ stamp: fc.nat(12), isOld: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 20 }), fc.nat(3), (events, marksMax) => {
      const aborted: Mark[] = [];
      let state = NO_TRACES;
      for (const [i, { stamp, isOld }] of events.entries()) {
        const mark = { id: String(i), stamp };
        state = isOld ? withoutMarksUntil(state, stamp) : withMark(state, mark, marksMax);
        if (!isOld) aborted.push(mark);
        expect(aborted.filter((one) => !isAborted(state, one))).toEqual([]);
        expect(isAborted(state, { id: "next", stamp: state.fence + 1 })).toBe(false);
        expect(state.marks.length).toBeLessThanOrEqual(marksMax);
      }
    }),
    { seed: SEED, numRuns: 150 },
  );
});

/** All three pools are full of the longest receipts, and so are the marks. */
function fullKey(): AtomicKey {
  const key = new AtomicKey();
  const lender = new LaneLender("x".repeat(16));
  const retries = [
    () => ({ ...lender.lend("k", START_MS), sequence: MOST }),
    () => retryOf({ sequence: MOST, issuedMs: START_MS }),
    () => retryOf({ sequence: MOST }),
  ];
  const first = addOf(MOST, { expiresAtMs: EXPIRES_AT_LAST_MS });
  key.run(writeOf(first, { retry: retryOf({ lane: "own" }) }));
  for (const retry of retries) {
    key.batch(Array.from({ length: RECEIPTS_MAX }, () => writeOf(addOf(0), { retry: retry() })));
  }
  key.nowMs += RECEIPT_LIFE_MS - 1;
  key.batch(
    Array.from({ length: MARKS_MAX }, (_, i) => abortOf(attemptOf(`${i}`, { stamp: MOST - 1 }))),
  );
  return key;
}

test("no order of takes, locks and commits makes the fullest ledger a large value", async () => {
  const full = fullKey();
  const longest = { stamp: MOST, arrivedMs: MOST, rank: MOST, primary: "p".repeat(KEY_BYTES_MAX) };
  const holder = attemptOf("holder", longest);
  const put = (bytes: number) => ({
    op: "put" as const,
    value: new Uint8Array(bytes),
    contentType: "t".repeat(CONTENT_TYPE_BYTES_MAX),
    metadata: "m".repeat(METADATA_BYTES_MAX),
    expiresAtMs: EXPIRES_AT_LAST_MS,
  });
  let sequence = 0;
  const retry = () => retryOf({ lane: "own", sequence: ++sequence });
  const act = fc.record({
    kind: fc.constantFrom("take", "lock", "commit", "commit", "commit and forget"),
    bytes: fc.oneof(fc.constant(ATOMIC_VALUE_BYTES_MAX), fc.nat(ATOMIC_VALUE_BYTES_MAX)),
    keys: fc.integer({ min: 1, max: TRANSACTION_KEYS_MAX - 1 }),
  });
  const operationsOf = (kind: string, bytes: number, keyCount: number): AtomicOperation[] => {
    if (kind === "lock") return [lockOf(holder, operationOf(put(bytes), { ttlMs: MOST }), MOST)];
    if (kind === "take") {
      // A lane of its own, so that the next write does not replace the value.
      const taker = retryOf({ sequence: MOST, issuedMs: full.nowMs });
      return [writeOf(put(bytes), { retry: retry() }), writeOf({ op: "take" }, { retry: taker })];
    }
    const attempt = attemptOf(`c${sequence}`, longest);
    const keys = new Array<string>(keyCount).fill(longest.primary);
    const commit = commitOf(attempt, operationOf({ op: "delete" }), { retry: retry(), keys });
    return kind === "commit" ? [commit] : [commit, forgetOf(attempt)];
  };
  let mostBytes = 0;
  await fc.assert(
    fc.property(fc.array(act, { minLength: 6, maxLength: 6 }), (acts) => {
      const key = Object.assign(new AtomicKey(), full);
      for (const { kind, bytes, keys } of acts) {
        key.batch([finishOf(holder), ...operationsOf(kind, bytes, keys)]);
        const ledger = siblingIn(key.row, LEDGER_COLUMN)?.value as Uint8Array;
        const { decisions } = splitLedger(ledger).traces;
        expect(decisionsBytes(decisions)).toBeLessThanOrEqual(DECISIONS_BYTES_MAX);
        expect(ledger.length).toBeLessThan(LARGE_VALUE_BYTES);
        mostBytes = Math.max(mostBytes, ledger.length);
      }
    }),
    {
      seed: SEED,
      numRuns: 6,
      examples: [
        [
          [
            { kind: "take", bytes: ATOMIC_VALUE_BYTES_MAX, keys: 1 },
            { kind: "commit", bytes: 0, keys: TRANSACTION_KEYS_MAX - 1 },
            { kind: "lock", bytes: ATOMIC_VALUE_BYTES_MAX, keys: 1 },
          ],
        ],
      ],
    },
  );
  expect(mostBytes).toBeGreaterThan(0.97 * LARGE_VALUE_BYTES);
});
