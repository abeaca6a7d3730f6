import { expect, test } from "bun:test";
import { table } from "../../../../src/program/text/output.ts";

test("a table has more rows than a call can take arguments", () => {
  const rows = Array.from({ length: 200_000 }, () => ["ab", "c"]);
  expect(table(["A", "B"], rows)).toBe(`A   B\n${"ab  c\n".repeat(rows.length)}`);
});
