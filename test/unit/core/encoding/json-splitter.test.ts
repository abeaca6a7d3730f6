import { expect, test } from "bun:test";
import { type JsonFrame, JsonSplitter } from "../../../../src/core/encoding/json-splitter.ts";

const STRINGS: JsonFrame<"any"> = {
  items: "strings",
  start: "any",
  steps: { any: { '"': "any" } },
  ends: ["any"],
};

/** All chunks arrive in one buffer, as from a reader that reuses it. */
function split(text: string, chunkBytes: number, itemBytesMax: number): string[] {
  const splitter = new JsonSplitter(STRINGS, itemBytesMax, {
    unexpected: (byte) => new Error(`unexpected ${byte}`),
    tooLong: (line) => new Error(`too long in line ${line}`),
  });
  const buffer = Buffer.alloc(chunkBytes);
  const items = [];
  for (let at = 0; at < text.length; at += chunkBytes)
    items.push(...splitter.push(buffer.subarray(0, buffer.write(text.slice(at)))));
  splitter.end();
  return items.map((item) => `${item.index} ${item.line} ${Buffer.from(item.text)}`);
}

test.each([1, 2, 5, 100])("items outlive their chunks of %i bytes", (chunkBytes) => {
  expect(split('"a\\"bcde"\n\n"" "{"', chunkBytes, 9)).toEqual([
    '0 1 "a\\"bcde"',
    '1 3 ""',
    '2 3 "{"',
  ]);
});

test.each([1, 100])("an item over the limit is refused, even before it ends (%i)", (chunkBytes) => {
  for (const text of ['\n"12345678"', '\n"123456789'])
    expect(() => split(text, chunkBytes, 9)).toThrow("too long in line 2");
});

test("the input cannot end within an item", () => {
  expect(() => split('"a" "b', 3, 9)).toThrow("unexpected null");
});
