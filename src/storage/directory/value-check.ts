import { counted } from "../../core/base/counted.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { PIECE_BYTES } from "../../core/base/limits.ts";
import { largeValueOf } from "../../core/records/large-value.ts";
import type { Sibling } from "../../core/records/version.ts";
import type { ValueFiles } from "../../env/value-files.ts";
import { readPiece } from "../values/read-piece.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

/** Reads a large value's whole file, piece by piece. Returns its fault, or null. REQUIRES: a large value. */
export async function valueFault(
  hasher: Hasher,
  files: ValueFiles,
  sibling: Sibling,
): Promise<string | null> {
  const value = largeValueOf(sibling);
  if (value === null) throw new Error("This sibling has no large value");
  const { valueBytes, valueHash } = sibling;
  const file = `${VALUES_DIRECTORY}/${value.name}`;
  const hash = hasher.hash64InParts();
  let bytes = 0;
  // Only the last piece is shorter than PIECE_BYTES.
  for (let number = 0, isLast = false; !isLast; number++) {
    const piece = await readPiece(files, hasher, value.name, number);
    if (piece === "missing") return `${file} is missing`;
    if (piece === "damaged") return `${file} is damaged: piece ${number} is corrupt`;
    hash.add(piece);
    bytes += piece.length;
    isLast = piece.length < PIECE_BYTES;
  }
  const { hi, lo } = hash.end();
  if (bytes !== valueBytes)
    return `${file} has ${counted(bytes, "byte")}, but the value has ${valueBytes}`;
  return hi === valueHash.hi && lo === valueHash.lo ? null : `${file} holds another value`;
}
