import { expect, test } from "bun:test";
import { judgeHoldings, judgeLimit, judgeNumbers, judgeWindows } from "./verdicts.ts";

test("numbers must be distinct, and their total exact but for unknown outcomes", () => {
  expect([judgeNumbers([2, 1, 3], 0, 3), judgeNumbers([1, 3], 1, 3)]).toEqual([[], []]);
  expect(judgeNumbers([1, 2, 2], 0, 3)).toEqual(["2 was handed out twice"]);
  expect(judgeNumbers([1, 3], 0, 3)).toHaveLength(1);
  expect(judgeNumbers([1, 3], 1, 2)).toHaveLength(1);
  expect(judgeNumbers([], 0, Number.NaN)).toHaveLength(1);
});

test("holdings must not overlap, and their tokens must rise", () => {
  const first = { token: 5, fromMs: 0, untilMs: 10 };
  expect(judgeHoldings([{ token: 6, fromMs: 10, untilMs: 20 }, first])).toEqual([]);
  expect(judgeHoldings([first, { token: 6, fromMs: 9, untilMs: 20 }])).toHaveLength(1);
  expect(judgeHoldings([first, { token: 5, fromMs: 11, untilMs: 20 }])).toHaveLength(1);
});

test("a limit must be met exactly, but for requests that failed", () => {
  const counts = [
    [20, 0],
    [18, 2],
    [21, 0],
    [19, 0],
  ] as const;
  expect(counts.map(([allowed, failed]) => judgeLimit(20, allowed, failed).length)).toEqual([
    0, 0, 1, 1,
  ]);
});

test("a period allows no more than its windows hold, and a refusal needs a full window", () => {
  const fixed = { algorithm: "fixed", limit: 1, windowMs: 500 } as const;
  const at = (began: number, allowed: boolean | null) => ({ began, ended: began + 20, allowed });
  const two = [at(0, true), at(100, true)];
  expect(judgeWindows(fixed, two)).toEqual([]);
  expect(judgeWindows({ ...fixed, algorithm: "sliding" }, two)).toHaveLength(1);
  expect(judgeWindows(fixed, [...two, at(200, true)])).toHaveLength(1);
  expect(judgeWindows(fixed, [...two, at(590, true), at(900, false)])).toEqual([]);
  expect(judgeWindows(fixed, [at(0, true), at(600, false)])).toHaveLength(1);
  expect(judgeWindows(fixed, [at(0, null), at(600, false)])).toEqual([]);
});
