import { expect, test } from "bun:test";
import { parseFile } from "../../../src/config/config-file.ts";

const parse = (content: string | Buffer) => parseFile({ path: "gyre.json", text: String(content) });
const JSON_TEXT = '{\n"region":"eu"}';
const wide = (text: string) => Buffer.from(text, "utf16le");

test.each([
  ["UTF-16LE", wide(`\ufeff${JSON_TEXT}`), "it is UTF-16"],
  ["UTF-16BE", wide(`\ufeff${JSON_TEXT}`).swap16(), "it is UTF-16"],
  ["UTF-16 without a byte order mark", wide(JSON_TEXT), "it is UTF-16"],
  ["UTF-32", wide(wide(JSON_TEXT).toString("latin1")), "it is UTF-32"],
  ["Latin-1", Buffer.from('{\n"data":"café"}', "latin1"), "line 2 is not valid UTF-8"],
])("a configuration file in %s is refused with its encoding", (_name, bytes, reason) => {
  expect(() => parse(bytes)).toThrow(`Cannot read the configuration file gyre.json: ${reason}`);
});

test("a configuration file in UTF-8 may have a byte order mark and any character", () => {
  expect(parse('\ufeff{"data":"café"}')).toEqual({ data: "café" });
});

test("a key that is given twice is refused, however it is spelled", () => {
  for (const second of ['"data" :', '"d\\u0061ta":']) {
    expect(() => parse(`{"data":"a{","join":[{}],${second}"b"}`)).toThrow(
      'The key "data" is given twice in the configuration file gyre.json',
    );
  }
});

test("a value that looks like a key is not one", () => {
  const content = { region: "region", zone: '","region":"', join: ["zone", "zone"] };
  expect(parse(JSON.stringify(content))).toEqual(content);
});
