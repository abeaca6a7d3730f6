import { expect, test } from "bun:test";
import { type ReadCounters, ReadMonitor } from "../../../src/node/read-monitor.ts";

/** What each second adds to the counters. */
type Load = Partial<ReadCounters> & { readonly isServing?: boolean };

const COLD: Load = { cacheMisses: 3_000, readAheadPages: 6_000, readAheadMs: 4_000 };

function isBoundAfter(...phases: (readonly [seconds: number, load: Load])[]): boolean | undefined {
  let nowMs = 0;
  const monitor = new ReadMonitor({ monotonicMs: () => nowMs });
  const sums = { cacheMisses: 0, readWaitMs: 0, readAheadPages: 0, readAheadMs: 0 };
  monitor.sample({ ...sums, isReadingAhead: false }, true);
  for (const [seconds, { isServing = true, isReadingAhead = true, ...added }] of phases) {
    for (let second = 0; second < seconds; second++) {
      nowMs += 1_000;
      for (const name of Object.keys(sums) as (keyof typeof sums)[]) sums[name] += added[name] ?? 0;
      monitor.sample({ ...sums, isReadingAhead }, isServing);
    }
  }
  return monitor.report?.isReadBound;
}

test.each<[string, boolean, Load]>([
  ["cold gets", true, COLD],
  ["blocking reads without read-ahead", true, { readWaitMs: 300, isReadingAhead: false }],
  ["a few cold gets", false, { cacheMisses: 100, readAheadPages: 200, readAheadMs: 100 }],
  ["the walk after a start", false, { ...COLD, readWaitMs: 500, isServing: false }],
  ["a later walk beside cached gets", false, { ...COLD, cacheMisses: 20 }],
  ["a busy processor", false, { ...COLD, readWaitMs: 300, isReadingAhead: false }],
])("a node is read-bound only if its requests wait: %s", (_, isBound, load) => {
  expect(isBoundAfter([60, load])).toBe(isBound);
});

test("only the last whole minute counts, and no burst within it", () => {
  expect(isBoundAfter([59, COLD])).toBeUndefined();
  expect(isBoundAfter([30, COLD], [30, {}])).toBe(false);
  expect(isBoundAfter([600, {}], [60, COLD])).toBe(true);
  expect(isBoundAfter([600, COLD], [60, {}])).toBe(false);
});
