/** The parsers of long bodies give the result of the runtime's own, however the body is cut into chunks. */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  base64Encode,
  concatBytes,
  equalBytes,
  utf8Decode,
  utf8Encode,
} from "../../../../src/core/base/bytes.ts";
import { orNull } from "../../../../src/core/base/or-null.ts";
import { KeysParser, PairsParser } from "../../../../src/http/cloudflare/bulk-bodies.ts";
import { JsonCheck } from "../../../../src/http/cloudflare/json-check.ts";
import { decodeLongText } from "../../../../src/http/cloudflare/long-text.ts";
import { boundaryOf, MultipartParser } from "../../../../src/http/cloudflare/multipart.ts";
import { HttpProblem } from "../../../../src/http/message/problem.ts";

const SIZES = [1, 2, 3, 4, 5, 6, 7, 11, 13, 10_000];
const ESCAPED = `\ufeffé😀${'\\\\\\"\\ud83d\\ude00\\\\u0041\\n\\\\'.repeat(3)}`;

function chunks(text: string, size: number): Uint8Array[] {
  const bytes = utf8Encode(text);
  const length = Math.ceil(bytes.length / size);
  return Array.from({ length }, (_, index) => bytes.slice(index * size, (index + 1) * size));
}

function parse<T>(parser: { push(chunk: Uint8Array): void; end(): T }, text: string, size = 7): T {
  for (const chunk of chunks(text, size)) parser.push(chunk);
  return parser.end();
}

describe("a multipart form", () => {
  const part = (name: string, content: string, more = "") =>
    `--edge\r\nContent-Disposition: form-data; filename="a; name=b"; name="${name}"\r\n${more}\r\n${content}\r\n`;

  test("keeps a value that resembles its boundary, and metadata that follows it", () => {
    const value = "\r\n\r\n--edg\r\r\n-\n--edge é\r";
    const body = `preamble\r\n${part("value", value)}${part("metadata", '"ü"')}--edge--\r\nrest`;
    for (const size of SIZES) {
      const form = parse(new MultipartParser("edge"), body, size);
      expect([utf8Decode(concatBytes(...form.value)), form.metadata]).toEqual([value, '"ü"']);
    }
  });

  test.each([
    ["no end", part("value", "v")],
    ["no value", `${part("metadata", "1")}--edge--`],
    ["two values", `${part("value", "v").repeat(2)}--edge--`],
    ["metadata in fields", `${part("value", "v")}${part("metadata[a]", "b")}--edge--`],
    ["an encoding", `${part("value", "dg==", "Content-Transfer-Encoding: base64\r\n")}--edge--`],
    ["long headers", `${part("value", "v", "A: b\r\n".repeat(1000))}--edge--`],
  ])("is refused with %s", (_, body) => {
    expect(() => parse(new MultipartParser("edge"), body)).toThrow(HttpProblem);
  });

  test("is recognized by its content type, which must have a boundary", () => {
    expect(boundaryOf('Multipart/Form-Data; charset=utf-8; Boundary="a b"')).toBe("a b");
    expect(boundaryOf("multipart/mixed; boundary=a")).toBeNull();
    expect(() => boundaryOf("multipart/form-data")).toThrow(HttpProblem);
  });
});

describe("a bulk body", () => {
  test("may be cut inside characters, escapes and surrogate pairs", () => {
    const text: string = JSON.parse(`"${ESCAPED}"`);
    for (const size of SIZES) {
      expect(utf8Decode(concatBytes(...decodeLongText(chunks(ESCAPED, size))))).toBe(text);
      expect(parse(new KeysParser(), ` [ "${ESCAPED}",\r\n"]" ] `, size)).toEqual([text, "]"]);
    }
  });

  test.each(["a\\ud83d", "\\ude00a", "a\\", "\\u00", "a\nb"])(
    "may not have the text %j",
    (text) => {
      expect(() => [...decodeLongText(chunks(text, 2))]).toThrow(HttpProblem);
    },
  );

  test("may say after a long value that it is base64", () => {
    const text = 'é"\n'.repeat(40_000);
    const bytes = utf8Encode(text);
    const items = [
      { value: base64Encode(bytes), base64: true, key: "a" },
      { key: "b", value: text },
    ];
    const pairs = parse(new PairsParser(0), JSON.stringify(items), 20_001);
    const values = pairs.map(({ value }) => concatBytes(...(value as Iterable<Uint8Array>)));
    expect(values.map((value) => equalBytes(value, bytes))).toEqual([true, true]);
  });

  test.each([
    "",
    "{}",
    "[",
    "[1]",
    "[[]]",
    "[,]",
    "[][]",
    '["a",]',
    '{"a":{"key":"k","value":""}}',
  ])("may not be %j", (body) => {
    expect(() => parse(new PairsParser(0), body)).toThrow(HttpProblem);
    expect(() => parse(new KeysParser(), body)).toThrow(HttpProblem);
  });

  test("has up to 10,000 items", () => {
    const list = (item: unknown, count: number) => JSON.stringify(new Array(count).fill(item));
    const pairs = (count: number) =>
      parse(new PairsParser(0), list({ key: "k", value: "" }, count), 65_536);
    const keys = (count: number) => parse(new KeysParser(), list("k", count), 65_536);
    for (const items of [pairs, keys]) {
      expect([items(0).length, items(10_000).length]).toEqual([0, 10_000]);
      expect(() => items(10_001)).toThrow(HttpProblem);
    }
  });
});

test("JsonCheck accepts exactly what JSON.parse accepts", async () => {
  const json = fc.oneof(
    fc.json({ maxDepth: 2 }),
    fc.constant('{"\\u00e9":[-0.5E+1,10,{},[],null]}'),
  );
  const insert = fc.constantFrom("", ...'{}[]",:\\ \n01-+.eEutx');
  const agrees = fc.property(json, fc.nat(), fc.nat(2), insert, (valid, place, drop, added) => {
    const at = place % (valid.length + 1);
    const pieces = [valid.slice(0, at), added, valid.slice(at + drop)];
    const check = new JsonCheck();
    for (const piece of pieces) check.push(piece);
    return check.isValid === (orNull(() => [JSON.parse(pieces.join(""))]) !== null);
  });
  await fc.assert(agrees, { numRuns: 4000, seed: 1 });
});
