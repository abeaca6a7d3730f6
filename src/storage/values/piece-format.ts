/**
 * The file format of a large value (docs/internals/storage-format.md): a header with the key, then pieces of
 * PIECE_BYTES. The last piece is shorter and may be empty, which reveals truncation between two pieces. Each piece's
 * checksum covers the file's name and the piece's number.
 */

import { bytesToHex, equalBytes, hexToBytes, utf8Encode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { KEY_BYTES_MAX, PIECE_BYTES } from "../../core/base/limits.ts";
import { readU32, writeU32 } from "../../core/encoding/big-endian.ts";
import { LARGE_NAME_BYTES } from "../../core/records/large-value.ts";
import type { RowName } from "../contract/record-store.ts";

const MAGIC = utf8Encode("GYRV");
const VERSION = 1;
const SUM_BYTES = 8;
/** Fixed, so that a reader can locate the pieces without knowing the key. */
export const HEADER_BYTES = 1024;
const NAME_AT = 5;
const KEY_AT = NAME_AT + LARGE_NAME_BYTES + 6;

/** Precedes each piece: sum:8 name:12 number:4. */
export const PIECE_HEAD_BYTES = SUM_BYTES + LARGE_NAME_BYTES + 4;
const FULL_PIECE_BYTES = PIECE_HEAD_BYTES + PIECE_BYTES;

/** The file size for a value of `valueBytes` bytes. */
export function fileBytesOf(valueBytes: number): number {
  const pieces = Math.floor(valueBytes / PIECE_BYTES) + 1;
  return HEADER_BYTES + pieces * PIECE_HEAD_BYTES + valueBytes;
}

/** A piece's offset in the file, and its maximum length. */
export function pieceAt(number: number): { readonly at: number; readonly length: number } {
  return { at: HEADER_BYTES + number * FULL_PIECE_BYTES, length: FULL_PIECE_BYTES };
}

/** The number of the last piece in a file of this size. */
export function lastPieceOf(fileBytes: number): number {
  return Math.max(0, Math.floor((fileBytes - HEADER_BYTES) / FULL_PIECE_BYTES));
}

export function encodeFileHeader(
  hasher: Hasher,
  name: string,
  { namespace, bytes }: RowName,
): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES);
  header.set(MAGIC);
  header[MAGIC.length] = VERSION;
  header.set(hexToBytes(name), NAME_AT);
  writeU32(header, KEY_AT - 6, namespace);
  header[KEY_AT - 2] = bytes.length >>> 8;
  header[KEY_AT - 1] = bytes.length;
  header.set(bytes, KEY_AT);
  writeSum(hasher, header.subarray(0, -SUM_BYTES), header, HEADER_BYTES - SUM_BYTES);
  return header;
}

/** The key that owns the file. Null unless the header is intact and was written under this name. */
export function readFileHeader(hasher: Hasher, name: string, header: Uint8Array): RowName | null {
  const length = (header[KEY_AT - 2] ?? 0) * 256 + (header[KEY_AT - 1] ?? 0);
  if (header.length !== HEADER_BYTES || length > KEY_BYTES_MAX) return null;
  const row = {
    namespace: readU32(header, KEY_AT - 6),
    bytes: header.slice(KEY_AT, KEY_AT + length),
  };
  return equalBytes(encodeFileHeader(hasher, name, row), header) ? row : null;
}

/** Writes a piece's head, and returns a view of head and data. REQUIRES: the data starts at PIECE_HEAD_BYTES. */
export function sealPiece(
  hasher: Hasher,
  buffer: Uint8Array,
  piece: { readonly name: Uint8Array; readonly number: number; readonly bytes: number },
): Uint8Array {
  const sealed = buffer.subarray(0, PIECE_HEAD_BYTES + piece.bytes);
  sealed.set(piece.name, SUM_BYTES);
  writeU32(sealed, SUM_BYTES + LARGE_NAME_BYTES, piece.number);
  writeSum(hasher, sealed.subarray(SUM_BYTES), sealed, 0);
  return sealed;
}

/** A view of the piece's data. Null unless it is intact and was written as this piece of this file. */
export function openPiece(
  hasher: Hasher,
  sealed: Uint8Array,
  name: string,
  number: number,
): Uint8Array | null {
  if (sealed.length < PIECE_HEAD_BYTES) return null;
  const { hi, lo } = hasher.hash64(sealed.subarray(SUM_BYTES));
  if (readU32(sealed, 0) !== hi || readU32(sealed, 4) !== lo) return null;
  const numberAt = SUM_BYTES + LARGE_NAME_BYTES;
  if (bytesToHex(sealed.subarray(SUM_BYTES, numberAt)) !== name) return null;
  return readU32(sealed, numberAt) === number ? sealed.subarray(PIECE_HEAD_BYTES) : null;
}

function writeSum(hasher: Hasher, bytes: Uint8Array, target: Uint8Array, at: number): void {
  const { hi, lo } = hasher.hash64(bytes);
  writeU32(target, at, hi);
  writeU32(target, at + 4, lo);
}
