/** The bytes in the files of large values. A change here is a change of the format: see docs/internals/storage-format.md. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { bytesToHex, hexToBytes, utf8Encode } from "../../../../src/core/base/bytes.ts";
import { LARGE_VALUE_BYTES, PIECE_BYTES } from "../../../../src/core/base/limits.ts";
import {
  encodeFileHeader,
  fileBytesOf,
  HEADER_BYTES,
  lastPieceOf,
  openPiece,
  PIECE_HEAD_BYTES,
  pieceAt,
  readFileHeader,
  sealPiece,
} from "../../../../src/storage/values/piece-format.ts";
import { createTestHasher } from "../../../support/hasher.ts";

const hasher = await createTestHasher();
const NAME = "0102030405060708090a0b0c";
const ROW = { namespace: 1, bytes: utf8Encode("k") };

function sealed(text: string, number: number): Uint8Array {
  const bytes = utf8Encode(text);
  const buffer = new Uint8Array(PIECE_HEAD_BYTES + bytes.length);
  buffer.set(bytes, PIECE_HEAD_BYTES);
  return sealPiece(hasher, buffer, { name: hexToBytes(NAME), number, bytes: bytes.length });
}

test("the worked example of the docs is what is written", () => {
  const docs = readFileSync(
    new URL("../../../../docs/internals/storage-format.md", import.meta.url),
    "utf8",
  );
  const worked = docs.match(/<!-- golden: file of a large value -->\n+((?: {4}.*\n)+)/)?.[1] ?? "";
  const hex = worked
    .split("\n")
    .map((line) => line.slice(4).replace(/ {2,}.*/, ""))
    .join("")
    .replaceAll(" ", "");
  const header = encodeFileHeader(hasher, NAME, ROW);
  const used = bytesToHex(header.subarray(0, 24));
  expect(hex).toBe(used + bytesToHex(header.subarray(-8)) + bytesToHex(sealed("hello", 0)));
  expect(header.subarray(24, -8).every((byte) => byte === 0)).toBe(true);
});

test("a header names the file's key, is valid only under its own name, and detects any flipped bit", () => {
  const header = encodeFileHeader(hasher, NAME, ROW);
  expect(readFileHeader(hasher, NAME, header)).toEqual(ROW);
  expect(readFileHeader(hasher, NAME.replace("0c", "0d"), header)).toBe(null);
  expect(readFileHeader(hasher, NAME, header.subarray(1))).toBe(null);
  for (let at = 0; at < HEADER_BYTES; at++) {
    const rotten = header.slice();
    rotten[at] = (rotten[at] ?? 0) ^ 0x10;
    expect(readFileHeader(hasher, NAME, rotten)).toBe(null);
  }
});

test("a piece is valid only at its own offset, and detects any flipped bit", () => {
  const piece = sealed("hello", 3);
  expect(openPiece(hasher, piece, NAME, 3)).toEqual(utf8Encode("hello"));
  expect(openPiece(hasher, piece, NAME, 2)).toBe(null);
  expect(openPiece(hasher, piece, NAME.replace("0c", "0d"), 3)).toBe(null);
  expect(openPiece(hasher, piece.subarray(0, -1), NAME, 3)).toBe(null);
  for (let at = 0; at < piece.length; at++) {
    const rotten = piece.slice();
    rotten[at] = (rotten[at] ?? 0) ^ 1;
    expect(openPiece(hasher, rotten, NAME, 3)).toBe(null);
  }
});

test.each([1, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1])(
  "the length of a file follows from that of its value: a large one and %d bytes more",
  (more) => {
    const bytes = fileBytesOf(LARGE_VALUE_BYTES + more);
    const number = Math.floor((LARGE_VALUE_BYTES + more) / PIECE_BYTES);
    expect(lastPieceOf(bytes)).toBe(number);
    const rest = (LARGE_VALUE_BYTES + more) % PIECE_BYTES;
    expect(bytes - pieceAt(number).at).toBe(PIECE_HEAD_BYTES + rest);
  },
);
