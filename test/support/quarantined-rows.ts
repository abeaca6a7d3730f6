/** Puts rows into a node's quarantine, as a restore from an old backup does. */
import { utf8Encode } from "../../src/core/base/bytes.ts";
import { parseNamespaceId } from "../../src/core/base/ids.ts";
import { type Key, makeKey } from "../../src/core/base/key.ts";
import type { Sibling } from "../../src/core/records/version.ts";
import type { RecordStore } from "../../src/storage/contract/record-store.ts";
import { QUARANTINE_SIDE_TABLE } from "../../src/storage/contract/side-tables.ts";
import { dotOf, siblingOf } from "./arbitraries.ts";
import { createTestHasher } from "./hasher.ts";

const hasher = await createTestHasher();

export function keyIn(namespace: number, text: string): Key {
  return makeKey(hasher, parseNamespaceId(namespace), text);
}

export function holding(text: string, fields: Partial<Sibling> = {}): Partial<Sibling> {
  const value = utf8Encode(text);
  return { value, valueBytes: value.length, valueHash: hasher.hash64(value), ...fields };
}

/** The siblings are concurrent, oldest first. */
export function quarantine(
  store: Pick<RecordStore, "setSideRow">,
  key: Key,
  ...given: readonly Partial<Sibling>[]
): void {
  const siblings = given.map((fields, i) =>
    siblingOf(dotOf(i + 1, 1, 1), { stamp: 1_700_000_000_000_000 + i, ...fields }),
  );
  const record = { context: siblings.map(({ dot }) => dot), siblings };
  store.setSideRow(QUARANTINE_SIDE_TABLE, key, record, null, new Uint8Array(0));
}
