import { describe, expect, test } from "bun:test";
import { differenceOf } from "../../../../src/dashboard/app/model/difference.ts";

describe("the difference of two texts", () => {
  test.each([
    ["a 19 b", "a 199 b", { lead: "a ", removed: "19", added: "199", tail: " b" }],
    ["a, b", "a, , b", { lead: "a, ", removed: "b", added: ", b", tail: "" }],
    ["", "new", { lead: "", removed: "", added: "new", tail: "" }],
    ["x 😀 y", "x 😁 y", { lead: "x ", removed: "😀", added: "😁", tail: " y" }],
    ["same", "same", null],
  ])("%j and %j has whole words and characters", (before, after, difference) => {
    expect(differenceOf(before, after)).toEqual(difference);
  });

  test("shows the first and the last change, and says how much lies between them", () => {
    const middle = " ".repeat(1000);
    const { added } = differenceOf(`a${middle}b`, `c${middle}d`) ?? {};
    expect(added).toMatch(/^c +\[602 more characters\] +d$/);
  });
});
