import { expect, test } from "bun:test";
import { actorIdFromBytes } from "../../../../src/core/base/ids.ts";
import { HybridClock } from "../../../../src/core/records/clock.ts";
import {
  nextShare,
  shareOf,
  shownCounter,
  sumOf,
  withReversals,
} from "../../../../src/core/records/counter.ts";
import { counterTimeMs } from "../../../../src/core/records/counter-time.ts";
import { EMPTY_RECORD, mergeRecords, putSibling } from "../../../../src/core/records/record.ts";
import { encodeHead } from "../../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { createTestHasher } from "../../../support/hasher.ts";

const hasher = await createTestHasher();
const WINDOW_MS = 1_000;

/** The `counter`th add of a node, at `nowMs` by its clock. */
function added(row: CausalRecord, node: number, counter: number, by: number, nowMs: number) {
  const dot = { actor: actorIdFromBytes(new Uint8Array(16).fill(node)), epoch: 1, counter };
  const next = nextShare(row, dot, { by, windowMs: WINDOW_MS }, nowMs);
  if (next === null) throw new Error("out of range");
  const sum = { total: BigInt(next.metadata), expiresAtMs: next.expiresAtMs };
  return putSibling(row, next.context, shareOf(hasher, dot, nowMs * 1000, sum));
}

test("two deletes at different times write the same bytes", () => {
  const row = added(added(EMPTY_RECORD, 1, 1, 5, 0), 200, 1, 7, 0);
  expect(encodeHead(withReversals(row, 1))).toEqual(encodeHead(withReversals(row, 999)));
  expect(sumOf(withReversals(row, 1), 1)).toBeNull();
});

test("a late reversal is not subtracted from a share that began again, by any clock", () => {
  const first = added(EMPTY_RECORD, 1, 1, 50, 0);
  const row = mergeRecords(added(first, 1, 2, 1, WINDOW_MS), withReversals(first, 0));
  expect(sumOf(row, WINDOW_MS - 1)?.total).toBe(1n);
});

test("a reversal whose share another node has replaced counts nothing", () => {
  const first = added(EMPTY_RECORD, 1, 1, 50, 0);
  const row = mergeRecords(added(first, 2, 1, 1, WINDOW_MS), withReversals(first, 0));
  expect(sumOf(row, WINDOW_MS - 1)?.total).toBe(1n);
});

test("a share stays in its window when the clock is set back", () => {
  const row = added(added(EMPTY_RECORD, 1, 1, 5, WINDOW_MS), 1, 2, 1, 0);
  expect(sumOf(row, WINDOW_MS)).toEqual({ total: 6n, expiresAtMs: 2 * WINDOW_MS });
});

test("a reader whose clock is a little behind does not sum two windows", () => {
  const row = mergeRecords(
    added(EMPTY_RECORD, 1, 1, 5, 0),
    added(EMPTY_RECORD, 2, 1, 1, WINDOW_MS),
  );
  const nowMs = counterTimeMs(new HybridClock(() => WINDOW_MS - 100), row, null);
  expect(sumOf(row, nowMs)?.total).toBe(1n);
});

test("the shown dot, and so the ETag, changes with the sum and only with it", () => {
  const dotOf = (row: CausalRecord) => shownCounter(hasher, row, 0)[0]?.dot;
  const five = added(EMPTY_RECORD, 1, 1, 5, 0);
  expect(dotOf(added(five, 2, 1, 1, 0))).not.toEqual(dotOf(five));
  expect(dotOf(added(five, 2, 1, 0, 0))).toEqual(dotOf(five));
});
