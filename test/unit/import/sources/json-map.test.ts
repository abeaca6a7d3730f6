import { expect, test } from "bun:test";
import { readJsonMap } from "../../../../src/import/sources/json-map.ts";
import { parsed } from "./parsed.ts";

const CLEAN =
  '{\n"a": "é, \\"}",\n"b:c": {\n"2": [1.0, 106242075399214372653],\n"1": "x y"},\n"__proto__": null\n}\n';
const contentType = "application/json";

test.each(
  Object.entries({
    "nothing unusual": CLEAN,
    "one line": CLEAN.replaceAll("\n", ""),
    "a byte order mark, CRLF and empty lines": `\uFEFF${CLEAN.replaceAll("\n", "\r\n\r\n\t")}`,
    "a trailing comma": CLEAN.replace("null", "null,"),
  }),
)("a map with %s keeps its strings, numbers and order", async (_, file) => {
  expect(await parsed(readJsonMap, file)).toEqual([
    { key: "a", value: 'é, "}' },
    { key: "b:c", value: '{"2":[1.0,106242075399214372653],"1":"x y"}', contentType },
    { key: "__proto__", value: "null", contentType },
  ]);
});

test.each([
  ["", "the end of the file"],
  ['{"a":12', "the end of the file"],
  ["[]", "leave out --format"],
  ["{}\n{}", "nothing after the map"],
  ["{a:1}", "double quotes"],
  ['{"a":"1,\n"b":2}', "line break in a string"],
  ['{"a":1],"b":{"c":1,"d":2}}', '"]" is unexpected'],
  ['{"a":1 2}', "not JSON"],
  ['{"":1}', "key is empty"],
])("%j is refused: %s", async (file, reason) => {
  expect(await parsed(readJsonMap, file)).toEqual([expect.stringContaining(reason)]);
});

test("a malformed member fails alone", async () => {
  expect(await parsed(readJsonMap, '{\n"a": tru,\n"b": "2"}')).toEqual([
    expect.stringContaining("line 2: not JSON"),
    { key: "b", value: "2" },
  ]);
});
