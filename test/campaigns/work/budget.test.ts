import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { COMMITS } from "../../support/harness/versions.ts";
import { type Counts, judge, judgeCalls, type Work } from "./budget.ts";

const ALLOWED: Work = {
  costs: { promises: 1_000, statements: 0 },
  calls: { total: 1_000, functions: { kept: 5, gone: 3 } },
};

function failures(costs: Counts, total = 1_000): number {
  const work = { costs: { ...ALLOWED.costs, ...costs }, calls: { ...ALLOWED.calls, total } };
  return judge("put", ALLOWED, "1.0.0", work).failed;
}

test("a cost may differ from its budget by one percent either way", () => {
  expect([989, 990, 1_010, 1_011].map((promises) => failures({ promises }))).toEqual([1, 0, 0, 1]);
  expect(failures({ statements: 0.01 })).toBe(1);
});

test("function calls fail only above a tenth more than the last release", () => {
  expect([500, 1_100, 1_101].map((calls) => failures({}, calls))).toEqual([0, 0, 1]);
});

test("a failure names the functions that changed, the largest change first", () => {
  const work = { ...ALLOWED, calls: { total: 1_200, functions: { kept: 5, added: 203 } } };
  const named = judge("put", ALLOWED, "1.0.0", work).lines.slice(-2);
  expect(named.map((line) => line.trim())).toEqual(["+203.00  added", "-3.00  gone"]);
});

test("a call of the client fails if a count is off its budget, or if it has no budget or was not made", () => {
  const counts = { requests: 1, scannedRows: 20 };
  const allowed = { same: counts, more: counts, fewer: counts, gone: counts };
  const measured = {
    same: counts,
    more: { ...counts, requests: 2 },
    fewer: { ...counts, scannedRows: 19 },
    added: counts,
  };
  const { lines, passed, failed } = judgeCalls(allowed, measured);
  expect(lines.map((line) => line.split(" ")[1])).toEqual(["more", "fewer", "gone", "added"]);
  expect([passed, failed]).toEqual([1, 4]);
});

test("the recorded calls are those of the last release", () => {
  const recorded = readFileSync(new URL("released-calls.json", import.meta.url), "utf8");
  // After a release, run `npm run work -- --record-release` on its code.
  expect(JSON.parse(recorded).version).toBe(Object.keys(COMMITS).at(-1));
});
