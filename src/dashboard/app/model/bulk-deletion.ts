/** The dashboard's rules for deleting many keys: it outlasts a cluster that is slow or briefly unavailable. */
import { deleteKeys, type Outcome } from "../../../client/operations/deletion.ts";
import type { Pace } from "../../../client/operations/pace.ts";
import { BULK_BATCH_KEYS, BULK_RETRIES_MAX } from "./limits.ts";

interface Deletion {
  readonly pace: Pace;
  readonly send: (operations: readonly { readonly key: string }[]) => Promise<readonly Outcome[]>;
  /** Whether a retry may succeed after this error of `send`. */
  readonly isTransient: (error: unknown) => boolean;
  /** Waits before a retry. */
  readonly pause: () => Promise<void>;
  readonly isStopped: () => boolean;
  /** After each batch. `isWaiting` if it deleted nothing and a retry follows. */
  readonly onProgress: (isWaiting: boolean) => void;
}

/** Removes each key from `left` once it is deleted. @throws if it ends with keys left. */
export async function deleteAll(
  left: Set<string>,
  { pace, send, isTransient, pause, isStopped, onProgress }: Deletion,
): Promise<void> {
  let reason = "";
  await deleteKeys([...left], {
    pace,
    batchKeys: BULK_BATCH_KEYS,
    send: (operations) => (isStopped() ? Promise.reject(new Error("Stopped.")) : send(operations)),
    retry: async (failure, retries) => {
      if (retries >= BULK_RETRIES_MAX || (failure instanceof Error && !isTransient(failure)))
        return false;
      onProgress(true);
      await pause();
      return true;
    },
    onDeleted: (keys) => {
      for (const key of keys) left.delete(key);
      onProgress(false);
    },
    onFailed: (_, { status, error }) => {
      reason = String(error?.detail ?? `The node answered ${status}`);
      // The retries are used up. A refusal concerns only its key.
      if (status >= 500) throw new Error(reason);
    },
  });
  if (left.size > 0) throw new Error(reason);
}
