/** Helpers for values that may be stored in separate files. See LargeValue in version.ts. */
import { assert } from "../base/assert.ts";
import { isBytes } from "../base/bytes.ts";
import type { CausalRecord, LargeValue, Sibling } from "./version.ts";

const NAME = /^[0-9a-f]{24}$/;
/** The length of a file name in binary form. */
export const LARGE_NAME_BYTES = 12;

/** @public */
export function isLargeName(text: string): boolean {
  return NAME.test(text);
}

/** The file that holds the sibling's value; null if the value is in memory or was not fetched. */
export function largeValueOf({ value }: Sibling): LargeValue | null {
  return value === null || isBytes(value) ? null : value;
}

/** True when one of the record's values is in a separate file, on this node or another. */
export function hasLargeValue({ siblings }: CausalRecord): boolean {
  for (const { value } of siblings) {
    if (value !== null && !isBytes(value)) return true;
  }
  return false;
}

/** The names of the files that the record refers to. */
export function largeNamesIn(record: CausalRecord): string[] {
  const names: string[] = [];
  for (const sibling of record.siblings) {
    const large = largeValueOf(sibling);
    if (large !== null) names.push(large.name);
  }
  return names;
}

/** Total bytes of the record's values that are in files. */
export function largeBytesOf(record: CausalRecord): number {
  let bytes = 0;
  for (const sibling of record.siblings) {
    if (largeValueOf(sibling) !== null) bytes += sibling.valueBytes;
  }
  return bytes;
}

/** Total bytes of the record's values if any of them is large, or else undefined. */
export function valueBytesOf(record: CausalRecord): number | undefined {
  if (!hasLargeValue(record)) return undefined;
  return record.siblings.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
}

/** REQUIRES: the value was fetched, and is not large. */
export function bytesOfValue({ value }: Sibling): Uint8Array {
  assert(value !== null, "a value must have been fetched");
  assert(isBytes(value), "a large value is read in pieces");
  return value;
}
