import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { BulkFormat, RawItem } from "../../../../src/import/formats/bulk-item.ts";
import { readItems } from "../../../../src/import/formats/bulk-read.ts";
import { readUtf8 } from "../../../../src/import/formats/bulk-source.ts";
import { streamOf } from "../../../support/cli-platform.ts";

const encoder = new TextEncoder();

async function read(text: string | Uint8Array, chunkBytes = 5, given: BulkFormat | null = null) {
  const bytes = typeof text === "string" ? encoder.encode(text) : text;
  const items: RawItem[] = [];
  let format: BulkFormat | undefined;
  const stream = readItems(readUtf8(streamOf(bytes, chunkBytes)), given, (found) => {
    format = found;
  });
  for await (const raw of stream) items.push(raw);
  return { format, items, texts: items.map((raw) => new TextDecoder().decode(raw.text)) };
}

/** Everything that could fool a splitter: brackets, quotes, backslashes and newlines inside of strings. */
const value = fc.string({
  unit: fc.constantFrom("a", '"', "\\", "{", "}", "[", "]", ",", "\n", "é", "😀"),
  maxLength: 12,
});
const objects = fc.array(
  fc.record({ key: value, value, metadata: fc.constantFrom([1, { a: [] }], { b: "}]" }) }),
  {
    maxLength: 6,
  },
);

describe("splitting a stream into items", () => {
  test("NDJSON: the same items, lines and indices however the bytes are cut", async () => {
    await fc.assert(
      fc.property(objects, fc.integer({ min: 1, max: 40 }), async (list, chunkBytes) => {
        const lines = list.map((object) => JSON.stringify(object));
        const { texts, items } = await read(
          lines.map((line) => `${line}\r\n`).join("\n"),
          chunkBytes,
          "ndjson",
        );
        expect(texts.map((text) => text.trimEnd())).toEqual(lines);
        expect(items.map((raw) => [raw.index, raw.line])).toEqual(
          lines.map((_, i) => [i, 1 + 2 * i]),
        );
      }),
      { numRuns: 200 },
    );
  });

  test("wrangler: the same items however the array is cut and laid out", async () => {
    await fc.assert(
      fc.property(
        objects,
        fc.integer({ min: 1, max: 40 }),
        fc.constantFrom(0, 2),
        async (list, chunkBytes, indent) => {
          const { texts, format } = await read(
            ` ${JSON.stringify(list, null, indent)}\n`,
            chunkBytes,
          );
          expect(format).toBe("wrangler");
          expect(texts.map((text) => JSON.parse(text) as unknown)).toEqual(list);
        },
      ),
      { numRuns: 200 },
    );
  });

  test("the format is detected after a byte order mark and white space", async () => {
    const mark = [0xef, 0xbb, 0xbf];
    for (const chunkBytes of [1, 2, 3, 100]) {
      const array = await read(
        new Uint8Array([...mark, ...encoder.encode('\n [{"key":"a"}]')]),
        chunkBytes,
      );
      expect([array.format, array.texts]).toEqual(["wrangler", ['{"key":"a"}']]);
      const lines = await read(
        new Uint8Array([...mark, ...encoder.encode('{"key":"a"}')]),
        chunkBytes,
      );
      expect([lines.format, lines.texts]).toEqual(["ndjson", ['{"key":"a"}']]);
    }
  });

  test("a last line without a newline counts, empty files have no items", async () => {
    expect((await read('{"key":"a"}\n{"key":"b"}')).texts).toEqual(['{"key":"a"}', '{"key":"b"}']);
    for (const empty of ["", "\n", " \n\n", "[]", " [ ] \n"])
      expect((await read(empty)).texts).toEqual([]);
  });

  test.each([
    ["a comma after each line", '{"key":"a"},\n{"key":"b"}, \r\n'],
    ["a comma after the last element", '[{"key":"a"},{"key":"b"},]'],
    ["two consecutive arrays", '[{"key":"a"}]\n[{"key":"b"}]\n[]'],
    ["objects over several lines", '{\r\n  "key":"a"\r\n}\r\n{\n"key":"b"}\n'],
    ["lines that end with a bare carriage return", '{"key":"a"}\r{"key":"b"}\r'],
    ["the same with commas", '{\n"key":"a"\n},\n{\n"key":"b"\n},\n'],
  ])("accepts %s", async (_, text) => {
    for (const chunkBytes of [1, 7, 1000]) {
      const { texts } = await read(text, chunkBytes);
      expect(texts.map((item) => JSON.parse(item) as unknown)).toEqual([
        { key: "a" },
        { key: "b" },
      ]);
    }
  });

  test.each([
    ["a table", "key,value\na,1\n", "CSV"],
    ["a table with tabs, of one line", "key\tvalue", "CSV"],
    ["an error page", "<html>\n<body>{}</body>", "is HTML or XML"],
    ["a picture", "\u0089PNG\r\n\u001a\n\u0000\u0000,", "begins with"],
    ["a program", "\u007fELF\u0002\u0001\u0001,;", "not text"],
    ["plain text", "Success!\n", 'begins with "Success!"'],
    ["an array in Markdown", '```json\n[\n{"key":"a"}]\n```', "remove what is above the JSON"],
    ["a map over several lines", '{\n  "a": "1",\n  "b": "2"\n}\n', "it is one JSON object"],
  ])("%s is rejected with a single error", async (_, text, reason) => {
    for (const chunkBytes of [1, 1000])
      expect(await read(text, chunkBytes).catch(String)).toContain(reason);
  });

  test("a stray line above the items is passed on to the item parser", async () => {
    const { texts } = await read('Warning: "a", b\n\n{"key":"a"}\n', 3);
    expect(texts).toEqual(['Warning: "a", b', '{"key":"a"}']);
  });

  test("an item of the array knows the line it begins in", async () => {
    const { items } = await read('[\n{"key":"a",\n"value":"1"},\n\n{"key":"b"}\n]');
    expect(items.map((raw) => raw.line)).toEqual([2, 5]);
  });

  test.each([
    ['[{"key":"a"}\n{"key":"b"}]', "line 2", "want , or ]"],
    ['[\n\n"a"]', "line 3", "want { to open an item"],
    ['[{"key":"a"},,{"key":"b"}]', "line 1, after item 1", "want { to open an item"],
    ['[{"key":"a"}', "line 1", "the end of the file"],
    ['[{"key":"a"', "line 1", "the end of the file"],
    ['[{"key":"a"}]\nx', "line 2", '"x"'],
    ['{\n"key":"a"}\n]', "line 3", '"]"'],
    ['{\n"key":"a"}\n{"key"', "line 3", "want } to close the item"],
  ])("%j is refused with its line", async (text, line, want) => {
    const failure = await read(text).catch((error: unknown) => String(error));
    expect(failure).toContain(line);
    expect(failure).toContain(want);
  });
});
