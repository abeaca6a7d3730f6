import { expect, test } from "bun:test";
import { orNull } from "../../../../src/core/base/or-null.ts";

test("orNull returns the parser's result, or null if it throws", () => {
  expect(orNull(() => JSON.parse("0"))).toBe(0);
  expect(orNull(() => JSON.parse("{"))).toBe(null);
});
