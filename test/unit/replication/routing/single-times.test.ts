import { expect, test } from "bun:test";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import {
  FALLBACK_AFTER_MIN_MS,
  PEER_SILENT_MS,
  SPARE_READ_AFTER_MIN_MS,
} from "../../../../src/core/base/limits.ts";
import { singleTimes } from "../../../../src/replication/routing/single-times.ts";
import { peerMeasurements } from "../../../support/peer-measurements.ts";

const PEER = parseNodeId("a".repeat(32));

function after(latencyP99Ms: number, silentForMs: number): ReturnType<typeof singleTimes> {
  return singleTimes(
    peerMeasurements({
      latencyMs: (_node, percent) => (percent === 99 ? latencyP99Ms : latencyP99Ms / 4),
      medianMs: () => latencyP99Ms / 4,
      silentForMs: () => silentForMs,
    }),
  );
}

test("a peer is waited for twice its usual worst latency, but never less than a minimum", () => {
  expect(after(400, 0).patienceMs(PEER, 5_000)).toBe(800);
  expect(after(1, 0).patienceMs(PEER, 5_000)).toBe(FALLBACK_AFTER_MIN_MS);
});

test("a spare owner is asked after the p95, but not sooner than a timer's resolution", () => {
  expect(after(400, 0).usualMs(PEER)).toBe(100);
  expect(after(1, 0).usualMs(PEER)).toBe(SPARE_READ_AFTER_MIN_MS);
});

test("after a stall half of the request's time is left to ask another one, however long or short it is", () => {
  expect(after(30_000, 0).patienceMs(PEER, 800)).toBe(400);
  expect(after(30_000, 0).patienceMs(PEER, 20_000)).toBe(10_000);
  expect(after(1, 0).patienceMs(PEER, 100)).toBe(50);
  expect(after(1, 0).patienceMs(PEER, -5)).toBe(0);
});

test("a peer is not relied on once requests to it have failed for long enough", () => {
  expect(after(1, PEER_SILENT_MS - 1).isSilent(PEER)).toBe(false);
  expect(after(1, PEER_SILENT_MS).isSilent(PEER)).toBe(true);
});
