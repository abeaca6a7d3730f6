import { expect, test } from "bun:test";
import { TimeLeft } from "../../../../src/cli/rebalance/time-left.ts";

/** The estimate in seconds, after one sample per second. */
function after(seconds: number, shareAt: (second: number) => number): number | null {
  const timeLeft = new TimeLeft();
  let leftMs: number | null = null;
  for (let at = 0; at <= seconds; at++) leftMs = timeLeft.estimateMs(shareAt(at), at * 1_000);
  return leftMs === null ? null : Math.round(leftMs / 1_000);
}

test("the time left follows steady progress, however slow", () => {
  expect(after(10, (at) => at / 100)).toBe(90);
  expect(after(10, (at) => at / 36_000)).toBeNull();
  expect(after(30, (at) => at / 36_000)).toBe(35_970);
});

test("the time left forgets an earlier rate", () => {
  expect(after(200, (at) => (at === 0 ? 0 : 0.5 + at / 1_000))).toBe(300);
});

test("there is no time left once progress has stood still for longer than that", () => {
  expect(after(15, (at) => Math.min(0.99, at / 10))).toBeNull();
});

test("progress that is lost does not give a negative time", () => {
  expect(after(11, (at) => (at < 10 ? 0.5 : (at - 10) / 10))).toBe(9);
});
