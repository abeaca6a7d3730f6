import { expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { JsonNesting } from "../../../../src/core/encoding/json-nesting.ts";

/** After each byte: `s` inside a string, and otherwise the depth. */
function states(text: string): string {
  const nesting = new JsonNesting();
  const all = [...utf8Encode(text)].map((byte) => {
    nesting.take(byte);
    return nesting.isString ? "s" : nesting.depth;
  });
  return all.join("");
}

test("brackets count only outside strings", () => {
  expect(states('[{"]}":[]}]')).toBe("12sss223210");
});

test("an escaped quote continues a string, and a quote after an escaped backslash ends it", () => {
  expect(states(String.raw`["\"\\"]`)).toBe("1sssss10");
});
