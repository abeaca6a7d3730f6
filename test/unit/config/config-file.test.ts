import { expect, test } from "bun:test";
import { parseFile } from "../../../src/config/config-file.ts";
import { fileText } from "../../../src/config/file-text.ts";

const parse = (content: string | Buffer) =>
  parseFile({ path: "gyre.json", text: fileText("gyre.json", Buffer.from(content)) });
const JSON_TEXT = '{\n"region":"eu"}';
const wide = (text: string) => Buffer.from(text, "utf16le");

test.each([
  ["UTF-16LE", wide(`\ufeff${JSON_TEXT}`), "gyre.json: it is not valid UTF-8"],
  ["UTF-16BE", wide(`\ufeff${JSON_TEXT}`).swap16(), "gyre.json: it is not valid UTF-8"],
  ["UTF-16 without a byte order mark", wide(JSON_TEXT), "gyre.json as JSON"],
  ["UTF-32", wide(wide(JSON_TEXT).toString("latin1")), "gyre.json as JSON"],
  ["Latin-1", Buffer.from('{\n"data":"café"}', "latin1"), "gyre.json: it is not valid UTF-8"],
])("a configuration file in %s is refused by its name", (_name, bytes, reason) => {
  expect(() => parse(bytes)).toThrow(reason);
});

test("a configuration file in UTF-8 may have a byte order mark and any character", () => {
  expect(parse('\ufeff{"data":"\ufeffcafé\ufffd"}\r\n')).toEqual({ data: "\ufeffcafé\ufffd" });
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
