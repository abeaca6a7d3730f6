import { expect, test } from "bun:test";
import { memberShare } from "../../../../src/core/base/member-share.ts";

test("members divide a budget, but each gets the least, and none more than all of it", () => {
  expect(memberShare(100, undefined, 8)).toBe(100);
  expect(memberShare(100, 3, 8)).toBe(33);
  expect(memberShare(100, 64, 8)).toBe(8);
  expect(memberShare(0, 4, 8)).toBe(0);
});
