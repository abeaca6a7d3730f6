/** The local, unreplicated note beside a hint's record (docs/internals/storage-format.md, "Notes of hints"). */

import { FormatError } from "../../core/base/errors.ts";
import { COPIES_MAX } from "../../core/base/limits.ts";
import { ByteReader } from "../../core/encoding/byte-reader.ts";
import { ByteWriter } from "../../core/encoding/byte-writer.ts";

export interface HintNote {
  /** The largest W of the puts merged into the row. Custody lasts until that many owners hold the record. */
  readonly needed: number;
  /** The wall time at which the row was created. */
  readonly sinceMs: number;
}

const VERSION = 1;

export function encodeHintNote(note: HintNote): Uint8Array {
  const writer = new ByteWriter(10);
  writer.u8(VERSION);
  writer.varint(note.needed);
  writer.varint(note.sinceMs);
  // A copy: the store keeps it.
  return writer.finish().slice();
}

/** @throws FormatError. The row's checksum covers the note, so that means a bug or a newer program. */
export function decodeHintNote(bytes: Uint8Array): HintNote {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== VERSION) throw new FormatError(`Cannot read a hint's note of version ${version}`);
  const note = { needed: reader.varint(COPIES_MAX), sinceMs: reader.varint() };
  reader.expectEnd();
  return note;
}
