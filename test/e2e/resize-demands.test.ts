import { expect, test } from "bun:test";
import { slowdownOf } from "./resize-demands.ts";

function isMet(calmStolenPercent: number, ...p99s: readonly number[]): boolean {
  const phases = p99s.map((p99, at) => ({ p99, stolenPercent: at === 0 ? calmStolenPercent : 20 }));
  return slowdownOf(phases).isMet;
}

test("the slower phase of a change may have three times the p99 of before, whatever the host took meanwhile", () => {
  expect(isMet(0, 5, 15, 10)).toBe(true);
  expect(isMet(0, 5, 10, 15.1)).toBe(false);
});

test("a host that was busy before the change lets no change pass", () => {
  expect(isMet(2, 5, 5, 5)).toBe(true);
  expect(isMet(2.1, 5, 5, 5)).toBe(false);
});
