/** The MessagePack reader of peer messages, against @msgpack/msgpack. */
import assert from "node:assert/strict";
import { decode, encode } from "@msgpack/msgpack";
import { MsgpackReader } from "../../../../src/cluster/peers/wire/msgpack-reader.ts";
import { FormatError } from "../../../../src/core/base/errors.ts";
import { attempt, REFUSED, type Target } from "../target.ts";

/** Every type byte that is not a range, some short containers, and extreme lengths. */
export const MSGPACK_WORDS = [
  ...Array.from({ length: 32 }, (_, index) => String.fromCharCode(0xc0 + index)),
  ...["\x80", "\x81", "\x90", "\x91", "\xa0", "\xa9__proto__", "\xdc\0\x01", "\xde\0\x01"],
  ...["\xdd\xff\xff\xff\xff", "\xdf\x7f\xff\xff\xff", "\xc6\xff\xff\xff\xff", "\xdb\0\0\0\x01"],
];

const LIMITS = { elementsMax: 1 << 20, depthMax: 32, textBytesMax: 1 << 20 };

export const msgpack: Target = {
  samples: [
    [1, -1, 200, -100, 60_000, -30_000, 2 ** 31, -(2 ** 31), 2 ** 52, -(2 ** 52), 0.1],
    [7, "key", Uint8Array.of(0, 1, 255), null, true, false, "é🌀", "a longer text ".repeat(3)],
    [{ id: "a", members: [{ region: "eu", weight: 1 }, {}] }, [[[]]]],
    Array.from({ length: 4 }, () => [0, "ok", 300]),
  ].map((value) => Buffer.from(encode(value))),
  words: MSGPACK_WORDS,
  check: (input, random) => {
    const reader = new MsgpackReader(input, LIMITS);
    const read = attempt(FormatError, () => {
      const value = random.chance(0.5) ? reader.value(0) : readRepeatable(reader);
      reader.expectEnd();
      return value;
    });
    // The library cannot judge a refusal: it is more lenient, and allocates whatever length an array announces.
    if (read === REFUSED) return false;
    assert.deepEqual(read, decode(input));
    return true;
  },
};

function readRepeatable(reader: MsgpackReader): unknown[] {
  const items: unknown[] = [];
  for (let left = reader.arrayHead(); left > 0; left--) items.push(reader.repeatable(1));
  return items;
}
