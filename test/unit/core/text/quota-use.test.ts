import { expect, test } from "bun:test";
import { quotaUse } from "../../../../src/core/text/quota-use.ts";

test.each([
  [0, "within", "0%"],
  [7_999, "within", "79%"],
  [8_000, "near", "80%"],
  [9_999, "near", "99%"],
  [10_000, "near", "100%"],
  [10_001, "above", "101%"],
  [99_901, "above", ">999%"],
])("%d bytes of 10,000 are %s the quota, at %s", (bytes, state, percent) => {
  expect<unknown>(quotaUse(bytes, 10_000)).toEqual({ state, percent });
});
