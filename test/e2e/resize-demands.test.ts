import { expect, test } from "bun:test";
import { servingOf, slowdownOf } from "../campaigns/resize-demands.ts";

function isMet(stolenPercent: number, calmP99: number, p99: number): boolean {
  return slowdownOf({ p99: calmP99, stolenPercent }, { name: "growing", p99 }).isMet;
}

test("the new nodes must serve within two minutes", () => {
  expect(servingOf(120).isMet).toBe(true);
  expect(servingOf(120.1).isMet).toBe(false);
});

test("the p99 during a rebalance may be three times the baseline", () => {
  expect(isMet(0, 5, 15)).toBe(true);
  expect(isMet(0, 5, 15.1)).toBe(false);
});

test("CPU steal during the baseline fails the check", () => {
  expect(isMet(2, 5, 5)).toBe(true);
  expect(isMet(2.1, 5, 5)).toBe(false);
});
