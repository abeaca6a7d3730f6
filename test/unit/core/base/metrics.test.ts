import { expect, test } from "vitest";
import { countMetrics, zeros } from "../../../../src/core/base/metrics.ts";

test("a count table yields zeroed counters and their metrics, in table order", () => {
  const table = { hits: ["cache_hits", "Found."], late: ["late_answers", "Too late."] } as const;
  const counts = zeros(table);
  expect(counts).toEqual({ hits: 0, late: 0 });
  counts.late++;
  expect(countMetrics(table, counts)).toEqual([
    { type: "counter", name: "gyre_cache_hits_total", help: "Found.", value: 0 },
    { type: "counter", name: "gyre_late_answers_total", help: "Too late.", value: 1 },
  ]);
});
