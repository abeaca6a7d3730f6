import { expect, test } from "bun:test";
import { versionText } from "../../../../src/core/text/version-text.ts";

test("a member without a version is old, and one without a report is unknown", () => {
  expect(["0.3.0", null, undefined].map(versionText)).toEqual([
    "0.3.0",
    "0.2.0 or older",
    "unknown",
  ]);
});
