import { expect, test } from "bun:test";
import { judge, type Work } from "./budget.ts";

const BUDGET: Work = { totals: { calls: 1_000, statements: 0 }, functions: { kept: 5, gone: 3 } };

function failures(calls: number, statements = 0): number {
  return judge("put", BUDGET, { ...BUDGET, totals: { calls, statements } }).failed;
}

test("a count may differ from its budget by one percent either way", () => {
  expect([989, 990, 1_010, 1_011].map((calls) => failures(calls))).toEqual([1, 0, 0, 1]);
  expect(failures(1_000, 0.01)).toBe(1);
});

test("a failure names the functions that changed, the largest change first", () => {
  const work = { totals: { calls: 1_020, statements: 0 }, functions: { kept: 5, added: 23 } };
  const named = judge("put", BUDGET, work).lines.slice(-2);
  expect(named.map((line) => line.trim())).toEqual(["+23.00  added", "-3.00  gone"]);
});
