/** Deletes many keys in batches, and outlasts a cluster that is slow or briefly unavailable. */
import { BULK_BATCH_KEYS, BULK_BATCH_KEYS_MIN, BULK_RETRIES_MAX } from "./limits.ts";

export interface BatchOutcome {
  /** The keys whose delete the node has confirmed. */
  readonly deleted: readonly string[];
  /** Why the others failed. */
  readonly reason: string;
  /** Whether a retry may delete any of the others. */
  readonly isTransient: boolean;
}

interface Deletion {
  readonly send: (keys: readonly string[]) => Promise<BatchOutcome>;
  /** Waits before a retry. */
  readonly pause: () => Promise<void>;
  readonly isStopped: () => boolean;
  /** After each batch. `isWaiting` if it deleted nothing and a retry follows. */
  readonly onProgress: (isWaiting: boolean) => void;
}

/** Removes each key from `left` once it is deleted. @throws if it ends with keys left. */
export async function deleteAll(
  left: Set<string>,
  { send, pause, isStopped, onProgress }: Deletion,
): Promise<void> {
  let size = BULK_BATCH_KEYS;
  let retries = 0;
  while (left.size > 0) {
    if (isStopped()) throw new Error("Stopped.");
    const batch = [...left].slice(0, size);
    const { deleted, reason, isTransient } = await send(batch);
    // Failed keys go to the back. At the front, those of an unavailable shard would soon fill every batch.
    for (const key of batch) {
      left.delete(key);
      if (!deleted.includes(key)) left.add(key);
    }
    if (deleted.length > 0) {
      retries = 0;
      size = Math.min(BULK_BATCH_KEYS, 2 * size);
      onProgress(false);
      continue;
    }
    if (!isTransient || ++retries > BULK_RETRIES_MAX) throw new Error(reason);
    size = Math.max(BULK_BATCH_KEYS_MIN, Math.floor(size / 2));
    onProgress(true);
    await pause();
  }
}
