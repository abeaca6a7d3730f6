/** The decoders of the keys and values in a file of Deno KV. */
import assert from "node:assert/strict";
import { deserialize } from "node:v8";
import { decodeDenoKey } from "../../../../src/import/sources/deno-key.ts";
import { v8ToJson } from "../../../../src/import/sources/v8-json.ts";
import { attempt, REFUSED, type Target } from "../target.ts";

export const denoKey: Target = {
  samples: [
    "\x02users\0\x02~a/%\0\xff\xc3\xa9\0",
    "\x01\x01\0\xff\0\x21\xc0\x1c\0\0\0\0\0\0\x27",
    "\x14\x15\x07\x12\xfe\xd3\x1d\x09abcdefghi",
  ].map((text) => Buffer.from(text, "latin1")),
  words: [..."\x01\x02\x0b\x14\x1d\x21\x26/%~", "\0\xff"],
  check: (input) => {
    const key = attempt(TypeError, () => decodeDenoKey(input));
    if (key === REFUSED) return false;
    if (input.length === 0 || /(?:^|\/)~/.test(key)) return true;
    // A tuple of strings must be recoverable from its text, or two keys could collide.
    const parts = key
      .split("/")
      .map((part) => Buffer.from(decodeURIComponent(part)).toString("latin1"));
    const tuple = parts.map((part) => `\x02${part.replaceAll("\0", "\0\xff")}\0`).join("");
    assert.deepEqual(tuple, input.toString("latin1"));
    return true;
  },
};

export const denoValue: Target = {
  samples: [
    // Objects, arrays, numbers and strings.
    "ff0f6f490e006306e9003cd800df220161410449014e000000000000f83f30542400042201732204746578747b03",
    // A repeated object and a sparse array.
    "ff0f41036f22016149027b015e0161044900490249064904400204240003",
    // Map, Set, Date, bigint and undefined.
    "ff0f3b44000000a2941a6d42275a1105000000000000005f2c023a02",
    // A typed array.
    "ff0f6f220162420301020356420102007b01",
  ].map((hex) => Buffer.from(hex, "hex")),
  words: [...`_-0TFIUNZ"ScB^o{A$a@D;:',V`, "^\0", "A\x01", "\xff\xff\xff\xff\x0f"],
  check: (input) => {
    const read = attempt(TypeError, () => v8ToJson(input));
    if (read === REFUSED) return false;
    const value = JSON.parse(read.json);
    // V8 is the reference for what needs no conversion. Bun has another format.
    if (read.conversions.size > 0 || "Bun" in globalThis) return true;
    const expected = attempt(Error, () => deserialize(input));
    if (expected !== REFUSED) assert.deepEqual(value, expected);
    return true;
  },
};
