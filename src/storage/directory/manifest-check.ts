/**
 * The field `check` of a node's or a machine's manifest: the CRC-32 of all other fields as compact JSON. Releases up to
 * 0.8.0 neither write nor read it.
 */
import { hex32, utf8Encode } from "../../core/base/bytes.ts";
import { crc32 } from "./crc32.ts";
import type { Fields } from "./json-fields.ts";

/** What to do about a manifest that cannot be used. An older backup would lose writes that this one has. */
export const MANIFEST_REMEDY =
  'Use another copy of this backup. Without one, correct the manifest and remove its "check" line: ' +
  "the restore still verifies every other file, and takes the ids from the database.";

/** `check` comes first, so that the file stays valid JSON if an operator removes its line. */
export function encodeChecked(fields: Fields): Uint8Array {
  return utf8Encode(`${JSON.stringify({ check: checkOf(fields), ...fields }, null, 2)}\n`);
}

/**
 * `known` are the fields that a manifest without a checksum can have. Any other has a damaged name, which may be that
 * of `check` itself. @throws TypeError if the manifest is damaged.
 */
export function verifyCheck({ check, ...fields }: Fields, known: readonly string[]): void {
  if (check === undefined) {
    const unknown = Object.keys(fields).find((name) => !known.includes(name));
    if (unknown !== undefined) throw new TypeError(`it has an unknown field: ${unknown}`);
  } else if (check !== checkOf(fields)) throw new TypeError("its checksum does not match");
}

function checkOf(fields: Fields): string {
  return hex32(crc32(utf8Encode(JSON.stringify(fields))));
}
