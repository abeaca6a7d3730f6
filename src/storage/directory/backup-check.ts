/**
 * Compares a node's backup with its manifest. Every row was read back before the manifest was written, so files with
 * the listed hashes are sound. The database is not opened, because even a reader creates files beside it.
 */

import { counted } from "../../core/base/counted.ts";
import type { Files } from "../../env/files.ts";
import type { Manifest } from "./manifest.ts";
import { readValueList, VALUE_LIST_FILE } from "./value-list.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

export interface Mismatch {
  /** The file's path within the backup. */
  readonly where: string;
  readonly what: string;
}

/** Yields each file that differs from the manifest. Changes nothing. @throws Error if a file cannot be read. */
export async function* mismatchesOf(
  files: Files,
  backup: string,
  manifest: Manifest,
): AsyncIterable<Mismatch> {
  let hasValueList = manifest.values !== undefined;
  for (const { name, bytes, sha256 } of manifest.files) {
    const what = await differenceOf(files, `${backup}/${name}`, sha256, bytes);
    if (what === null) continue;
    if (name === VALUE_LIST_FILE) hasValueList = false;
    yield { where: name, what };
  }
  if (!hasValueList) return;
  for (const { name, sha256 } of readValueList(files, `${backup}/${VALUE_LIST_FILE}`)) {
    const where = `${VALUES_DIRECTORY}/${name}`;
    const what = await differenceOf(files, `${backup}/${where}`, sha256);
    if (what !== null) yield { where, what };
  }
}

/** Null if the file has this hash, and this size if one is given. */
export async function differenceOf(
  files: Files,
  file: string,
  sha256: string,
  bytes?: number,
): Promise<string | null> {
  const found = files.sizeBytes(file);
  if (found === undefined) return "it is missing";
  if (bytes !== undefined && found !== bytes)
    return `${counted(found, "byte")} instead of ${bytes}`;
  return (await files.sha256(file)) === sha256 ? null : "its SHA-256 differs";
}
