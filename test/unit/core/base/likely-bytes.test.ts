import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { FormatError } from "../../../../src/core/base/errors.ts";
import { actorIdFromBytes, internActorId } from "../../../../src/core/base/ids.ts";
import { ByteReader } from "../../../../src/core/encoding/byte-reader.ts";
import { ByteWriter } from "../../../../src/core/encoding/byte-writer.ts";

describe("interning", () => {
  test("an interned actor matches its bytes, even when another shares its cache slot", async () => {
    const sixteen = fc.uint8Array({ minLength: 16, maxLength: 16 });
    await fc.assert(
      fc.property(sixteen, fc.nat(15), fc.nat(255), (bytes, at, byte) => {
        expect(internActorId(bytes)).toBe(actorIdFromBytes(bytes));
        const other = bytes.slice();
        other[at] = byte;
        expect(internActorId(other)).toBe(actorIdFromBytes(other));
        expect(internActorId(new Uint8Array([7, ...bytes]), 1)).toBe(actorIdFromBytes(bytes));
      }),
    );
    expect(() => internActorId(new Uint8Array(15))).toThrow(TypeError);
    expect(() => new ByteReader(new Uint8Array(15)).actorId()).toThrow(FormatError);
  });

  test("a text decodes correctly whatever string was expected", async () => {
    const texts = fc.oneof(fc.string({ unit: "grapheme", maxLength: 12 }), fc.constant("é"));
    await fc.assert(
      fc.property(texts, texts, (text, likely) => {
        const writer = new ByteWriter();
        writer.text(text);
        writer.u8(9);
        for (const expected of [likely, text, `${text}a`, text.slice(1)]) {
          const reader = new ByteReader(writer.finish());
          expect(reader.text(200, expected)).toBe(text);
          expect(reader.u8()).toBe(9);
        }
      }),
    );
  });

  test("invalid UTF-8 is not mistaken for a text with the same character codes", () => {
    const reader = new ByteReader(new Uint8Array([1, 0xe9]));
    expect(() => reader.text(10, "\u00e9")).toThrow(FormatError);
  });
});
