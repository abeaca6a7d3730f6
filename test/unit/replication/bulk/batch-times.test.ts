import { expect, test } from "bun:test";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import {
  FALLBACK_AFTER_MIN_MS,
  SLICE_FALLBACK_AFTER_MIN_MS,
} from "../../../../src/core/base/limits.ts";
import { batchTimes } from "../../../../src/replication/bulk/batch-times.ts";
import {
  type PeerMeasurements,
  singleTimes,
} from "../../../../src/replication/routing/single-times.ts";
import { peerMeasurements } from "../../../support/peer-measurements.ts";

const PEER = parseNodeId("a".repeat(32));
const SLICE_MS = 100;

function timesOf(given: Partial<PeerMeasurements> = {}): ReturnType<typeof batchTimes> {
  const single = singleTimes(peerMeasurements({ bulkLatencyMs: () => SLICE_MS, ...given }));
  return batchTimes(single, { has: () => false });
}

test("a peer gets the time of two slices, and a write waits longer than a read", () => {
  const { reads, writes } = timesOf();
  expect(reads.patienceMs(PEER, 60_000)).toBe(FALLBACK_AFTER_MIN_MS + 2 * SLICE_MS);
  expect(writes.patienceMs(PEER, 60_000)).toBe(SLICE_FALLBACK_AFTER_MIN_MS + 2 * SLICE_MS);
  expect(writes.patienceMs(PEER, 100)).toBe(50);
});

test("a batch asks no spare owner, and single requests do not cap the waits of its writes", () => {
  const { reads, writes } = timesOf();
  expect(reads.usualMs(PEER)).toBe(0);
  expect(writes.patienceMaxMs(PEER)).toBe(Number.POSITIVE_INFINITY);
});

test("a peer is overdue only when it is late both for a slice and for a single request", () => {
  const isOverdue = (waitedMs: number, singleMs: number): boolean =>
    timesOf({ waitedMs: () => waitedMs, overdueMs: () => singleMs }).reads.isOverdue(PEER);
  const sliceMs = FALLBACK_AFTER_MIN_MS + 2 * SLICE_MS;
  expect(isOverdue(sliceMs, 1)).toBe(false);
  expect(isOverdue(sliceMs + 1, 1)).toBe(true);
  expect(isOverdue(sliceMs + 1, sliceMs + 1)).toBe(false);
});
