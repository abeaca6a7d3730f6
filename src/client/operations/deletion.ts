/**
 * Deletes many keys in paced batches, for `deleteAll`, the command, the dashboard and the adapters
 * (docs/internals/client.md#bulk-jobs-fit-the-rate-limit).
 */

import { GyreConnectionError, GyreError, isRateLimited, retryAfterMs } from "../contract/errors.ts";
import { isForeign, type Sources } from "./own-errors.ts";
import type { Pace, Time } from "./pace.ts";

/** Far below the server's 1,000, because all operations of a batch share one timeout. */
const BATCH_KEYS = 250;
/** Batches shrink for a busy node, but not below this. */
const BATCH_KEYS_MIN = 10;
/** Before a retry, unless the server asks for more. */
const PAUSE_MS = 2_000;
/** Retries in a row that an overloaded cluster may refuse: about a minute. Then the failure is final. */
const OVERLOAD_RETRIES_MAX = 30;
/** The same for other transient failures. Enough for a broken connection, and an outage is reported soon. */
const FAULT_RETRIES_MAX = 2;

/** The result of one delete. */
export interface Outcome {
  readonly status: number;
  readonly error?:
    | { readonly code?: unknown; readonly detail?: unknown; readonly contended?: unknown }
    | undefined;
}

/**
 * Waits and returns true, or returns false to give up. `failure` is what a request threw, or else an Outcome.
 * `retries` counts the earlier calls since the last progress.
 */
type Retry = (failure: unknown, retries: number) => Promise<boolean>;

interface Deletion<Result> {
  readonly pace: Pace;
  readonly batchKeys?: number;
  /** Updates the pace's rate limit. Precedes each batch. */
  readonly refresh?: (keysLeft: number) => Promise<void>;
  readonly send: (
    operations: readonly { readonly op: "delete"; readonly key: string }[],
  ) => Promise<readonly Result[]>;
  /** Asked after a batch that deleted nothing. Default: give up. */
  readonly retry?: Retry | undefined;
  readonly onDeleted?: (keys: readonly string[]) => unknown;
  /** For a key that is given up, after `onDeleted` for its batch. Unless it throws, the other keys are still tried. */
  readonly onFailed: (key: string, result: Result) => unknown;
}

/**
 * Reports each key once, as deleted or as failed. Transient failures are sent again as long as other keys get through.
 * REQUIRES: the keys differ. @throws what a callback throws, unless `retry` waits it out.
 */
export async function deleteKeys<Result extends Outcome>(
  keys: readonly string[],
  { pace, batchKeys = BATCH_KEYS, ...job }: Deletion<Result>,
): Promise<void> {
  const left = [...keys];
  let size = batchKeys;
  let retries = 0;
  while (left.length > 0) {
    await job.refresh?.(left.length);
    size = Math.min(batchKeys, Math.max(BATCH_KEYS_MIN, Math.ceil(size)));
    const batch = left.splice(0, pace.size(size));
    await pace.turn(batch.length);
    let results: readonly Result[];
    try {
      results = await job.send(batch.map((key) => ({ op: "delete", key })));
    } catch (error) {
      if (!(await job.retry?.(error, retries++))) throw error;
      left.push(...batch);
      size /= 2;
      continue;
    }
    const deleted = batch.filter((_, index) => results[index]?.status === 204);
    const transient = results.find(isTransient);
    let mayRetry = true;
    if (deleted.length > 0) {
      retries = 0;
      // Offer a busy node no more than it has just served, and grow again slowly.
      size = results.some(isOverload) ? deleted.length : size + size / 8;
      await job.onDeleted?.(deleted);
    } else if (transient) {
      mayRetry = (await job.retry?.(transient, retries++)) === true;
      size = mayRetry ? size / 2 : batchKeys;
    }
    for (const [index, key] of batch.entries()) {
      const result = results[index] as Result;
      // At the front, the keys of an unavailable shard would soon fill every batch.
      if (mayRetry && isTransient(result)) left.push(key);
      else if (result.status !== 204) await job.onFailed(key, result);
    }
  }
}

function isTransient({ status }: Pick<Outcome, "status">): boolean {
  return status >= 500 || status === 408 || status === 429;
}

/** Contention counts too: the cluster is healthy, and the key only busy. */
function isOverload(failure: unknown): boolean {
  const { code, contended } =
    (failure instanceof GyreError ? failure : (failure as Outcome).error) ?? {};
  return code === "overloaded" || contended === true || isRateLimited(failure);
}

/** Waits out overload, and a short fault. REQUIRES: requests throw the client's errors. */
export function retryOn(time: Time, call: Sources = {}): Retry {
  return async (failure, retries) => {
    if (isForeign(failure, call)) return false;
    if (!(failure instanceof GyreConnectionError || (failure && isTransient(failure as Outcome))))
      return false;
    const isBusy = isOverload(failure);
    if (retries >= (isBusy ? OVERLOAD_RETRIES_MAX : FAULT_RETRIES_MAX)) return false;
    const askedMs = isBusy && failure instanceof GyreError ? retryAfterMs(failure) : 0;
    await time.sleep(Math.max(PAUSE_MS, askedMs));
    return true;
  };
}

/** Repeats a read between two batches, so that a long deletion does not end at a failure that a batch would outlast. */
export async function withRetry<T>(retry: Retry | undefined, read: () => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await read();
    } catch (error) {
      if (!(await retry?.(error, retries))) throw error;
    }
  }
}
