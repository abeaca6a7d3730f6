import { expect, test } from "bun:test";
import { Histogram } from "../../../../src/cli/bench/histogram.ts";

function histogramOf(latenciesMs: readonly number[]): Histogram {
  const histogram = new Histogram();
  for (const ms of latenciesMs) histogram.add(ms);
  return histogram;
}

test("a quantile is the nearest rank", () => {
  const histogram = histogramOf(Array.from({ length: 1000 }, (_, i) => 1000 - i));
  expect([500, 990, 999, 1000].map((at) => histogram.quantileMs(at))).toEqual([
    500, 990, 999, 1000,
  ]);
  expect(histogram.meanMs).toBe(500.5);
});

test.each([
  [0, 0],
  [0.0421, 0.043],
  [1.001, 1.01],
  [99.95, 100],
  [12_345, 12_400],
])("%d ms is rounded up to %d", (ms, rounded) => {
  expect(histogramOf([ms]).quantileMs(1000)).toBe(rounded);
});

test("bins include their upper bound, and show the gaps between latencies", () => {
  expect(histogramOf([1, 0.9, 1.01, 5]).bins()).toEqual([
    { upToMs: 1, count: 2 },
    { upToMs: 1.5, count: 1 },
    { upToMs: 2, count: 0 },
    { upToMs: 3, count: 0 },
    { upToMs: 5, count: 1 },
  ]);
  expect(histogramOf([]).bins()).toEqual([]);
});
