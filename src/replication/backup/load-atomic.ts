/** Writes an atomic key of a cluster backup. It takes a round like any write, so it needs no dots of its own. */
import { FormatError } from "../../core/base/errors.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  BACKUP_LOAD_TIMEOUT_MS,
  REVISION_RESTORED_MAX,
} from "../../core/base/limits.ts";
import type { AtomicKeys } from "../atomic/atomic-keys.ts";
import type { Failure } from "../replica/requests.ts";
import type { EntryToLoad } from "./load-entry.ts";

/** Null once the key has the entry's value or a later one. @throws FormatError if no atomic key can hold the entry. */
export function loadAtomic(
  atomic: AtomicKeys,
  { key, entry, values }: EntryToLoad,
): Promise<Failure | null> {
  const [sibling, ...others] = entry.siblings;
  const [value] = values;
  const fits = value instanceof Uint8Array && value.length <= ATOMIC_VALUE_BYTES_MAX;
  if (
    sibling?.deleted !== false ||
    others.length > 0 ||
    !fits ||
    sibling.stamp > REVISION_RESTORED_MAX
  ) {
    throw new FormatError(
      `Cannot load the key ${JSON.stringify(entry.key)} into an atomic namespace: want one value of at most ${ATOMIC_VALUE_BYTES_MAX} bytes, with a stamp of at most ${REVISION_RESTORED_MAX}`,
    );
  }
  const { contentType, metadata, expiresAtMs, stamp: revision } = sibling;
  const change = { op: "restore", value, contentType, metadata, expiresAtMs, revision } as const;
  return atomic.restore(key, change, BACKUP_LOAD_TIMEOUT_MS);
}
