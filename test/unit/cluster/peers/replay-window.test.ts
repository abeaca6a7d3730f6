import { expect, test } from "bun:test";
import { ReplayWindow } from "../../../../src/cluster/peers/auth/replay-window.ts";

test("a reserved number is taken once, however far the window has moved", () => {
  const window = new ReplayWindow();
  expect(window.reserve(1)).toBe(true);
  expect(window.reserve(1)).toBe(false);
  expect(window.take(5_000)).toBe(true);
  expect(window.reserve(1)).toBe(false);
  expect([window.take(1), window.take(1)]).toEqual([true, false]);
  expect(window.take(2)).toBe(false);
});

test("reservations whose bodies never arrive stay unavailable, and are limited", () => {
  const window = new ReplayWindow();
  for (let n = 1; n <= 1_025; n++) window.reserve(n);
  expect([window.take(1), window.take(2), window.take(2)]).toEqual([false, true, false]);
  expect(window.take(1_026)).toBe(true);
});
