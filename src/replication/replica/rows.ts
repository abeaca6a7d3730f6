/** Helpers for scans and checks of the local rows. */
import { utf8Decode } from "../../core/base/bytes.ts";
import { parseNamespaceId } from "../../core/base/ids.ts";
import { type Key, makeKey } from "../../core/base/key.ts";
import { checkKeyText } from "../../core/base/key-rules.ts";
import { INLINE_BYTES_MAX, LARGE_VALUE_BYTES } from "../../core/base/limits.ts";
import { recordDescends } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { PlacedRow, RunRow } from "../../storage/contract/record-store.ts";
import type { Needs } from "./context.ts";
import { sideRowsIfHints, withHints } from "./hint-rows.ts";

/** The result of `read` once it is durable. Reads again if the commit batch that it saw was rolled back. */
export async function committed<T>(r: Needs<"store">, read: () => T): Promise<T> {
  for (;;) {
    const found = read();
    const sequence = r.store.lastSequence();
    if (r.store.isDurable(sequence)) return found;
    try {
      await r.store.whenDurable(sequence);
      return found;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      // Nothing was written since, so the rows are as they were before that commit batch.
      if (r.store.lastSequence() === sequence) return read();
    }
  }
}

export type Read = <T>(read: () => T) => T | Promise<T>;

/**
 * `committed` for a scan of many reads, which waits for the disk only at its end. After a rollback the scan runs again,
 * and then waits after each read, or it might never end on a full disk.
 */
export async function committedScan<T>(
  r: Needs<"store">,
  scan: (read: Read) => Promise<T>,
): Promise<T> {
  const commits: Promise<void>[] = [];
  let isRolledBack = false;
  const noteRollback = (): void => {
    isRolledBack = true;
  };
  const result = await scan((read) => {
    const found = read();
    const sequence = r.store.lastSequence();
    if (!r.store.isDurable(sequence))
      commits.push(r.store.whenDurable(sequence).catch(noteRollback));
    return found;
  });
  await Promise.all(commits);
  return isRolledBack ? scan((read) => committed(r, read)) : result;
}

/** The size of a body that lies outside its row, where the read-ahead of a range of keys misses it; or else 0. */
export function bytesOutside(row: PlacedRow | RunRow): number {
  if (!("head" in row) || row.body?.length) return 0;
  const bytes = decodeHead(row.head).siblings.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
  return bytes > INLINE_BYTES_MAX ? bytes : 0;
}

/** Reads those bodies ahead, as far as they fit a response. */
export function fetchBodies(
  r: Needs<"env" | "store">,
  rows: readonly (PlacedRow | RunRow)[],
  bytesMax: number,
): Promise<void> {
  let bytesLeft = bytesMax;
  const outside = rows.filter((row) => {
    const bytes = bytesLeft > 0 ? bytesOutside(row) : 0;
    // A large value is a file, and its body only names it.
    if (bytes <= LARGE_VALUE_BYTES) bytesLeft -= bytes;
    return bytes > 0;
  });
  return r.store.readAhead.rows(outside, "read", (row) => keyOf(r, row.namespace, row.keyBytes));
}

/** True if this node's own row covers the record and is durable. */
export function holdsDurably(r: Needs<"store">, key: Key, record: CausalRecord): boolean {
  const stored = r.store.peek(key);
  if (stored.state !== "record" || !r.store.isDurable(stored.sequence)) return false;
  return recordDescends(stored.record, record);
}

/** True if a read of the key would wait for the disk. Unlike such a read, this leaves nothing waiting. */
export function isUnsynced({ store }: Needs<"store">, key: Key): boolean {
  const { sequence } = withHints(null, store.read(key).sequence, sideRowsIfHints(store, key));
  return !store.isDurable(sequence);
}

/** Schedules the recovery of the row from the other owners. */
export function noteUnreadable(
  r: Needs<"env" | "rebuild">,
  row: { readonly namespace: number; readonly keyBytes: Uint8Array },
): void {
  const key = keyOf(r, row.namespace, row.keyBytes);
  if (key !== null) r.rebuild.noteUnreadable(key);
}

/** Null for bytes that are not a valid key. */
export function keyOf(r: Needs<"env">, namespace: number, bytes: Uint8Array): Key | null {
  try {
    const text = utf8Decode(bytes);
    if (checkKeyText(text) !== null) return null;
    return makeKey(r.env.hasher, parseNamespaceId(namespace), text);
  } catch {
    return null;
  }
}
