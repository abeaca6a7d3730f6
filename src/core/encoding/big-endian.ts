/** Big-endian unsigned integers at an offset in a byte array. */

const TWO_POW_32 = 2 ** 32;

/** Writes the low 32 bits of `value`. */
export function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/** Bytes past the end read as 0. */
export function readU32(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] ?? 0) << 24) |
      ((bytes[at + 1] ?? 0) << 16) |
      ((bytes[at + 2] ?? 0) << 8) |
      (bytes[at + 3] ?? 0)) >>>
    0
  );
}

/** REQUIRES: an integer 0 .. 2^53-1. */
export function writeU64(bytes: Uint8Array, at: number, value: number): void {
  writeU32(bytes, at, Math.floor(value / TWO_POW_32));
  writeU32(bytes, at + 4, value);
}

/** Corrupt bytes may decode to more than 2^53, and the result is then inexact. */
export function readU64(bytes: Uint8Array, at: number): number {
  return readU32(bytes, at) * TWO_POW_32 + readU32(bytes, at + 4);
}

/** Eight bytes for each number. */
export function encodeU64s(numbers: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(8 * numbers.length);
  for (const [index, number] of numbers.entries()) writeU64(bytes, 8 * index, number);
  return bytes;
}

/** Empty unless there are exactly `count` numbers. */
export function decodeU64s(bytes: Uint8Array | undefined, count: number): number[] {
  if (bytes?.length !== 8 * count) return [];
  return Array.from({ length: count }, (_, index) => readU64(bytes, 8 * index));
}
