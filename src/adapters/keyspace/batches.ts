/** Runs any number of operations as batches. */

import type { BatchOperation, BatchResult } from "../../client/contract/types.ts";
import type { Pace } from "../../client/operations/pace.ts";
import type { Connection } from "./connection.ts";

/** Far below the server's 1,000, because all operations of a batch share one timeout. */
const OPERATIONS_MAX = 250;
/** Leaves room in a body of 64 MiB for one more value of the largest size, in base64. */
const VALUE_BYTES_MAX = 4 * 1024 * 1024;

interface BatchJob {
  readonly pace?: Pace | undefined;
  /** For operations that all write. See `inSteps`. */
  readonly onWritten?: () => void;
}

/**
 * Returns the results by key, without those of missing keys. Of several operations on a key only the last runs. Rejects
 * with the first failure; other operations may have taken effect. By default they may use the whole rate limit, because
 * the application waits for them.
 */
export async function runBatches(
  { client, namespace, rateLimit }: Connection,
  operations: readonly BatchOperation[],
  { pace = rateLimit.pace(1), onWritten }: BatchJob = {},
): Promise<Map<string, BatchResult>> {
  const pending = new Map(operations.map((operation) => [operation.key, operation]));
  const done = new Map<string, BatchResult>();
  let sizeMax = OPERATIONS_MAX;
  while (pending.size > 0) {
    await rateLimit.refresh(pending.size);
    const batch = nextBatch(pending.values(), pace.size(sizeMax));
    await pace.turn(batch.length);
    const results = await client.batch(batch, { namespace, conflict: "latest" });
    if (results.some(mayBeWritten)) onWritten?.();
    const served = results.filter((result) => !wasLeftOut(result)).length;
    const madeProgress = served > 0;
    // Offer a busy node no more than it has just served, and grow again slowly.
    sizeMax =
      served < batch.length ? served : Math.min(OPERATIONS_MAX, sizeMax + Math.ceil(sizeMax / 8));
    for (const [index, { key }] of batch.entries()) {
      const result = results[index] as BatchResult;
      if (madeProgress && wasLeftOut(result)) continue;
      pending.delete(key);
      if (result.error === undefined) done.set(key, result);
      // Reading a failed result throws its GyreError.
      else if (result.error["code"] !== "not_found") result.text();
    }
  }
  return done;
}

/** For the result of a write. */
export function mayBeWritten({ error }: BatchResult): boolean {
  return error === undefined || error["indeterminate"] === true;
}

function nextBatch(operations: Iterable<BatchOperation>, sizeMax: number): BatchOperation[] {
  const batch: BatchOperation[] = [];
  let valueBytes = 0;
  for (const operation of operations) {
    batch.push(operation);
    if (operation.op === "put") valueBytes += operation.value?.length ?? 0;
    if (batch.length === sizeMax || valueBytes >= VALUE_BYTES_MAX) break;
  }
  return batch;
}

/** The batch ran out of time, or its response out of space. A smaller one may succeed. */
function wasLeftOut({ status, error }: BatchResult): boolean {
  // An earlier copy of the batch may have executed the write, and another could undo a later one.
  if (error?.["indeterminate"] === true) return false;
  return status === 413 || error?.["code"] === "overloaded";
}
