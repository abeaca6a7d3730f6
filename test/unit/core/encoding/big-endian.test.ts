import { expect, test } from "vitest";
import { readU32, readU64, writeU32, writeU64 } from "../../../../src/core/encoding/big-endian.ts";

test.each([0, 1, 0xffff_ffff, 2 ** 32, 2 ** 40 + 5, Number.MAX_SAFE_INTEGER])(
  "%i comes back from eight bytes, the highest first",
  (value) => {
    const bytes = new Uint8Array(12).fill(0xaa);
    writeU64(bytes, 2, value);
    expect(new DataView(bytes.buffer).getBigUint64(2)).toBe(BigInt(value));
    expect(readU64(bytes, 2)).toBe(value);
    expect([bytes[1], bytes[10]]).toEqual([0xaa, 0xaa]);
  },
);

test("four bytes hold the low half of a number", () => {
  const bytes = new Uint8Array(4);
  writeU32(bytes, 0, 2 ** 32 + 0x8000_0001);
  expect([...bytes]).toEqual([0x80, 0, 0, 1]);
  expect(readU32(bytes, 0)).toBe(0x8000_0001);
});

test("bytes past the end read as 0", () => {
  expect(readU32(Uint8Array.of(1, 2), 1)).toBe(0x0200_0000);
});
