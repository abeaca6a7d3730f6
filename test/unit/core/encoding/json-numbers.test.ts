import { describe, expect, test } from "bun:test";
import { numberOf, parseJson, WrittenNumber } from "../../../../src/core/encoding/json-numbers.ts";

const BEYOND = [
  "106242075399214372653",
  "9007199254740993",
  "-9007199254740993",
  "0.1000000000000000055511151231257827",
  "1e400",
  "-1e400",
  "1e-400",
  "1.00000000000000000001",
  "12345678901234567e-1",
];
const OTHER_NOTATION = [
  "1.0",
  "-0",
  "1e3",
  "1E+3",
  "1.50",
  "100000000000000000000000",
  "0.0000001",
];
const PLAIN = ["0", "-1", "42", "0.5", "9007199254740992", "1e+21", "1e-7", "5e-324"];

describe("parseJson", () => {
  test("finds a number between any delimiters and white space", () => {
    const places = ["#", " # ", "[#]", "[\n#\r,1]", '["a",\t# ]', '{"a": #,"b":1}', '{"a":#\n}'];
    for (const number of ["-0", "1.0", "-1E+3", "1e-2", "9007199254740993", "-9007199254740993"])
      for (const text of places.map((place) => place.replace("#", number)))
        expect(JSON.stringify(parseJson(text, "notation"))).toBe(text.replace(/\s/g, ""));
  });

  test("needs no reviver for the digits of keys, hashes and base64", () => {
    const text = '[{"key":"user:1e5","etag":"1234567890123456","context":"a-0b7E","status":200}]';
    const { parse } = JSON;
    JSON.parse = (...given) => given;
    try {
      expect(parseJson(text, "notation")).toEqual([text]);
    } finally {
      JSON.parse = parse;
    }
  });

  test("preserves every number as written, wherever it appears", () => {
    for (const number of [...BEYOND, ...OTHER_NOTATION, ...PLAIN]) {
      for (const text of [number, `[${number},"${number}",{"n":[${number}]}]`, `{"n":${number}}`])
        expect(JSON.stringify(parseJson(text, "notation"))).toBe(text);
    }
  });

  test("gives a plain number for all that a double holds, however written, unless the notation is wanted", () => {
    for (const number of [...OTHER_NOTATION, ...PLAIN])
      expect(parseJson(number, "value")).toBe(JSON.parse(number));
    for (const number of BEYOND) expect(parseJson(number, "value")).toBeInstanceOf(WrittenNumber);
    for (const number of OTHER_NOTATION)
      expect(parseJson(number, "notation")).toBeInstanceOf(WrittenNumber);
  });

  test("gives what JSON.parse gives for everything else", () => {
    const text = '{"a":[null,true,"1e400 \\u0031\\ud800"],"__proto__":{"b":{}},"2":1.5,"1":"-0"}';
    expect(JSON.stringify(parseJson(text, "notation"))).toBe(JSON.stringify(JSON.parse(text)));
    expect(() => parseJson('{"a":1e400', "value")).toThrow(SyntaxError);
  });
});

test("a WrittenNumber computes as its double and prints its original digits", () => {
  const id = parseJson("106242075399214372653", "value") as number;
  expect(id / 2).toBe(Number("106242075399214372653") / 2);
  expect(id > 5).toBe(true);
  expect(`${id}`).toBe("106242075399214372653");
});

test("numberOf reads a number however it was written", () => {
  expect(numberOf(parseJson("60.0", "notation"))).toBe(60);
  expect([numberOf(60), numberOf("60"), numberOf(null), numberOf(undefined)]).toEqual([
    60,
    null,
    null,
    null,
  ]);
});
