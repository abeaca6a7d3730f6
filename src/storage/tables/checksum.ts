import { equalBytes, utf8Encode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { scratchBytes } from "../../core/base/slab.ts";
import { writeU32, writeU64 } from "../../core/encoding/big-endian.ts";
import type { DiskRowHead, SideRow } from "../../env/disk.ts";
import { MINTED_BYTES, writeMinted } from "./row-bytes.ts";
import { sumOf } from "./sqlite-meta.ts";

/** Layout: namespace 4, position 8, sequence 8, minted 26, then the lengths of key 2, side table 2 and note 4. */
const MINTED_AT = 20;
const KEY_LENGTH_AT = MINTED_AT + MINTED_BYTES;
const SIDE_TABLE_LENGTH_AT = KEY_LENGTH_AT + 2;
const NOTE_LENGTH_AT = SIDE_TABLE_LENGTH_AT + 2;
const FIXED_BYTES = NOTE_LENGTH_AT + 4;
const NO_BYTES = new Uint8Array(0);

type Summed = Omit<DiskRowHead, "headSum"> & Partial<Pick<SideRow, "sideTable" | "note">>;

/**
 * The checksum of a row without its body, which the value hashes in the head cover. It includes the node-local columns,
 * because a corrupt `minted` could make a coordinator mint a dot twice, and a side row's table and note.
 */
export class RowChecksum {
  readonly #hasher: Hasher;

  constructor(hasher: Hasher) {
    this.#hasher = hasher;
  }

  /** 8 bytes, big-endian. */
  sum(row: Summed): Uint8Array {
    const sideTable = row.sideTable === undefined ? NO_BYTES : utf8Encode(row.sideTable);
    const note = row.note ?? NO_BYTES;
    const length = FIXED_BYTES + row.key.length + sideTable.length + note.length + row.head.length;
    const bytes = scratchBytes(length);
    writeU32(bytes, 0, row.namespace);
    writeU64(bytes, 4, row.position);
    writeU64(bytes, 12, row.sequence);
    if (row.minted === null) bytes.fill(0, MINTED_AT, KEY_LENGTH_AT);
    else writeMinted(bytes, MINTED_AT, row.minted);
    writeU16(bytes, KEY_LENGTH_AT, row.key.length);
    writeU16(bytes, SIDE_TABLE_LENGTH_AT, sideTable.length);
    writeU32(bytes, NOTE_LENGTH_AT, note.length);
    bytes.set(row.key, FIXED_BYTES);
    let at = FIXED_BYTES + row.key.length;
    if (sideTable.length + note.length > 0) {
      bytes.set(sideTable, at);
      bytes.set(note, at + sideTable.length);
      at += sideTable.length + note.length;
    }
    bytes.set(row.head, at);
    return sumOf(this.#hasher, bytes);
  }

  matches(row: Summed & Pick<DiskRowHead, "headSum">): boolean {
    return equalBytes(this.sum(row), row.headSum);
  }
}

function writeU16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 8;
  bytes[at + 1] = value;
}
