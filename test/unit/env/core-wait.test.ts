import { beforeEach, expect, test } from "bun:test";
import { CoreWait } from "../../../src/env/core-wait.ts";

let nowMs: number;
let waitedMs: number;
let reads: number;
let isKnown: boolean;
let coreWait: CoreWait;

beforeEach(() => {
  nowMs = 0;
  // What it waited before anyone asked must not count.
  waitedMs = 5_000;
  reads = 0;
  isKnown = true;
  coreWait = new CoreWait({ monotonicMs: () => nowMs }, () => {
    reads++;
    return isKnown ? waitedMs : null;
  });
});

/** Asks in each ms, of which the thread waits a share. Returns for how many ms it was found to be kept waiting. */
function pass(forMs: number, shareOf: (isYielding: boolean) => number): number {
  let yieldedMs = 0;
  for (const endMs = nowMs + forMs; nowMs < endMs; nowMs++) {
    const isYielding = coreWait.isKeptWaiting;
    if (isYielding) yieldedMs++;
    waitedMs += shareOf(isYielding);
  }
  return yieldedMs;
}

const underCpuLimit = (isYielding: boolean): number => (isYielding ? 0 : 0.5);

test.each([
  [0.15, 0],
  [0.25, 4_900],
])("a thread that waits %d of 5 s is kept waiting for %d ms", (share, yieldedMs) => {
  expect(pass(5_000, () => share)).toBe(yieldedMs);
  expect(reads).toBe(50);
});

test("a single wait holds for a second", () => {
  pass(100, () => 1);
  expect(pass(10_000, () => 0)).toBe(1_000);
});

test("under a CPU limit, which only bites without yielding, the trials become rare", () => {
  pass(40_000, underCpuLimit);
  expect(320_000 - pass(320_000, underCpuLimit)).toBe(1_000);
});

test("once the cores are free again it ends within 32 s, and the next wait holds only for a second", () => {
  pass(200_000, underCpuLimit);
  pass(32_000, () => 0);
  expect(pass(2_000, () => 0)).toBe(0);
  pass(100, () => 1);
  expect(pass(10_000, () => 0)).toBe(1_000);
});

test("a system that does not tell keeps no thread waiting, also when it begins to tell", () => {
  pass(1_000, () => 0);
  isKnown = false;
  expect(pass(1_000, () => 1)).toBe(0);
  isKnown = true;
  expect(pass(1_000, () => 0)).toBe(0);
});
