/** test/e2e/moving-in.test.ts reads every type from a file that Deno writes. */
import { expect, test } from "bun:test";
import { serialize } from "node:v8";
import * as fc from "fast-check";
import { hexToBytes } from "../../../../src/core/base/bytes.ts";
import { decodeDenoKey } from "../../../../src/import/sources/deno-key.ts";
import { v8ToJson } from "../../../../src/import/sources/v8-json.ts";
import { RUNTIME } from "../../../support/sqlite-drivers.ts";

test("a key and a value of Deno 2.9.6 are decoded", () => {
  expect(decodeDenoKey(hexToBytes("02610021bff800000000000012fed3270100ff0100"))).toBe(
    "a/~1.5/~-300n/~true/~0x0001",
  );
  const { json, conversions } = v8ToJson(
    hexToBytes(
      "ff106f220161410249026304e900ac2024000222016242020102564200020022016444000000000000144022016d3b49025a1002000000000000003a027b04",
    ),
  );
  expect(json).toBe('{"a":[1,"é€"],"b":"AQI=","d":"1970-01-01T00:00:00.005Z","m":[[1,"2"]]}');
  expect(conversions.size).toBe(4);
});

test.skipIf(RUNTIME !== "node")("any JSON value that V8 serializes comes back equal", async () => {
  for (const value of await fc.sample(
    fc.jsonValue({ maxDepth: 3, stringUnit: fc.constantFrom(...'1a"é€😀') }),
    {
      seed: 1,
      numRuns: 100,
    },
  )) {
    expect(JSON.parse(v8ToJson(serialize([value, value])).json)).toEqual([value, value]);
  }
});

/** Each array holds the one before it twice. */
const DOUBLING = Array.from(
  { length: 40 },
  (_, at) => `4102${`5e${(at + 1).toString(16).padStart(2, "0")}`.repeat(2)}240002`,
);

test.each([
  ["version 17", "ff1130"],
  ["end early", "ff10220561"],
  ["after its end", "ff103030"],
  ["wrong count", "ff106f7b01"],
  ["reference to nothing", "ff105e05"],
  ["circular", "ff1041015e00240001"],
  ["nested too deeply", `ff10${"4101".repeat(10_000)}`],
  ["bytes as JSON", "ff1061ffffffff0f4000ffffffff0f"],
  ["bytes as JSON", `ff1041296f7b00${DOUBLING.join("")}240029`],
])("a value is refused: %s", (reason, hex) => {
  expect(() => v8ToJson(hexToBytes(hex))).toThrow(reason);
});

test.each(["0261", "02ff00", "2100", "05", "1d05"])("the key %s is damaged", (hex) => {
  expect(() => decodeDenoKey(hexToBytes(hex))).toThrow("damaged");
});
