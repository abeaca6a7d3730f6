import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { restoreLineEnds, withLineFeeds } from "../../../../src/dashboard/app/model/line-ends.ts";

test.each([
  ["a new value", "", "a\nb\n", "a\nb\n"],
  ["CRLF", "a\r\nb", "x\na\nb\nc\n", "x\r\na\r\nb\r\nc\r\n"],
  ["CR", "a\rb\r", "a\n\nc\n", "a\r\rc\r"],
  ["changed lines", "a\r\nb\nc\rd\n", "A\nb\nC\nd\n", "A\r\nb\nC\rd\n"],
  ["inserted lines", "a\r\nb\nc\rd", "a\n\nb\nc\nx\nD", "a\r\n\r\nb\nc\rx\rD"],
  ["deleted lines", "a\n\r\nb\r\nc\n\nd\re", "\nc\n\nd\nE", "\r\nc\n\nd\rE"],
  ["a moved line", "a\nb\r\nc\rd", "c\na\nb\nd", "c\ra\nb\r\nd"],
  ["an emptied line after CR", "a\rb\nc", "a\n\nc", "a\r\r\nc"],
])("line ends are restored for %s", (_, original, edited, want) => {
  expect(restoreLineEnds(original, edited)).toBe(want);
});

test("restoring changes nothing but line ends, and nothing at all without an edit", async () => {
  const text = fc.string({ unit: fc.constantFrom("a", "b", "\r", "\n"), maxLength: 30 });
  await fc.assert(
    fc.property(text, text.map(withLineFeeds), (original, edited) => {
      expect(withLineFeeds(restoreLineEnds(original, edited))).toBe(edited);
      expect(restoreLineEnds(original, withLineFeeds(original))).toBe(original);
    }),
  );
});
