import { expect, test } from "bun:test";
import { countsOf } from "../../../src/cluster/usage/usage-messages.ts";
import { NAMESPACE_LABELS_MAX } from "../../../src/core/base/limits.ts";
import { UsageMetrics } from "../../../src/node/usage-metrics.ts";

test("namespaces beyond the limit share a label, whose counters never fall", () => {
  const namespaces = Array.from({ length: NAMESPACE_LABELS_MAX + 3 }, (_, id) => ({
    id,
    name: `n${id}`,
    size: { keys: 1, bytes: 7, expiredBytes: 2 },
    bytesMax: null,
    totals: countsOf(() => 5),
  }));
  const metrics = new UsageMetrics();
  const others = (given: typeof namespaces): number[] =>
    metrics
      .collect(given)
      .filter(({ labels }) => labels?.["namespace"] === "(other)")
      .map(({ value }) => value);
  const labels = new Set(metrics.collect(namespaces).map((metric) => metric.labels?.["namespace"]));
  expect(labels.size).toBe(NAMESPACE_LABELS_MAX + 1);
  expect(others(namespaces)).toEqual([3, 21, 6, 15, 15, 15, 15, 15]);
  expect(others(namespaces.slice(1))).toEqual([2, 14, 4, 15, 15, 15, 15, 15]);
});
