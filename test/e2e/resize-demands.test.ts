import { expect, test } from "bun:test";
import { SLOWDOWN_GOALS, servingOf, slowdownOf } from "../campaigns/resize-demands.ts";

function isMet(stolenPercent: number, calmP99: number, p99: number, timesMax = 3): boolean {
  return slowdownOf({ p99: calmP99, stolenPercent }, { name: "growing", p99 }, timesMax).isMet;
}

test("the new nodes must serve within two minutes", () => {
  expect(servingOf(120).isMet).toBe(true);
  expect(servingOf(120.1).isMet).toBe(false);
});

test("the p99 during a rebalance is held against ten times the baseline, and against three times", () => {
  const goalsMet = (p99: number) => SLOWDOWN_GOALS.filter((times) => isMet(0, 5, p99, times));
  expect([15, 15.1, 50, 50.1].map(goalsMet)).toEqual([[10, 3], [10], [10], []]);
});

test("CPU steal during the baseline fails the check", () => {
  expect(isMet(2, 5, 5)).toBe(true);
  expect(isMet(2.1, 5, 5)).toBe(false);
});
