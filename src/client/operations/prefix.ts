/** Implements GyreClient.count and deleteAll. Each holds one page of keys at a time. */

import { cannotUse, checkCall, checkFunction, checkList, checkType } from "../contract/checks.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { COUNT_OPTIONS, DELETE_ALL_OPTIONS, RANGE_OPTIONS } from "../contract/option-names.ts";
import type {
  BatchOperation,
  BatchResult,
  CountOptions,
  DeleteAllOptions,
  GyreClient,
  ListOptions,
} from "../contract/types.ts";
import { warnOnce } from "../contract/warnings.ts";
import { limitsOf, pick, pickKnown } from "../encoding/inherited.ts";
import { mayBeExecuted } from "../transport/failures.ts";
import { unlessAborted } from "../transport/signals.ts";
import type { Defaults } from "./defaults.ts";
import { deleteKeys, retryOn, withRetry } from "./deletion.ts";
import { afterWrite, isOwnError } from "./own-errors.ts";
import { BULK_SHARE, type Time } from "./pace.ts";
import { pagesOf } from "./pages.ts";
import { RateLimitCache } from "./rate-limit-cache.ts";

export async function countKeys(
  defaults: Defaults,
  client: GyreClient,
  options: CountOptions,
): Promise<number> {
  const { range, listPage } = startJob(defaults, client, options);
  refuseUnknown("count", options, COUNT_OPTIONS);
  warnOfBounds("count", range);
  let count = 0;
  for await (const { keys } of pagesOf(range, listPage)) {
    count += keys.length;
    await options.onProgress?.(count);
  }
  return count;
}

export async function deleteRange(
  defaults: Defaults,
  client: GyreClient,
  options: DeleteAllOptions,
): Promise<number> {
  const { range, listPage, time, pace, refresh } = startJob(defaults, client, options);
  // Ignoring `limit`, `match`, `dryRun` or a misspelled bound would delete keys that it was meant to protect.
  for (const name in options) {
    if (!Object.hasOwn(DELETE_ALL_OPTIONS, name) && Reflect.get(options, name) !== undefined)
      throw cannotUse(`${name} with deleteAll: select the keys by prefix, start and end`);
  }
  // The getters of a class are left.
  refuseUnknown("deleteAll", options, DELETE_ALL_OPTIONS);
  checkType("prefix", range.prefix, "string");
  if (!range.prefix && options.all !== true)
    throw cannotUse("deleteAll without a prefix: pass all: true if every key may be deleted");
  warnOfBounds("deleteAll", range);
  const batchOptions = pick(options, "namespace", "timeoutMs", "signal", "consistency", "sloppy");
  const retry = defaults.retries ? retryOn(time, batchOptions) : undefined;
  let deleted = 0;
  let mayHaveDeleted = false;
  const fail = (error: unknown): never => {
    throw mayHaveDeleted ? afterWrite(error, batchOptions) : error;
  };
  const read = <T>(request: () => Promise<T>): Promise<T> => withRetry(retry, request).catch(fail);
  const send = async (operations: readonly BatchOperation[]): Promise<readonly BatchResult[]> => {
    try {
      const results = await client.batch(operations, batchOptions);
      mayHaveDeleted ||= results.some(({ error }) => !error || error["indeterminate"] === true);
      return results;
    } catch (error) {
      mayHaveDeleted ||= isOwnError(error, batchOptions) && mayBeExecuted(error);
      return fail(error);
    }
  };
  for await (const { keys } of pagesOf(range, (next) => read(() => listPage(next)))) {
    await deleteKeys(
      keys.map(({ name }) => name),
      {
        pace,
        retry,
        refresh: (keysLeft) => read(() => refresh(deleted + keysLeft)),
        send,
        onDeleted: ({ length }) => {
          deleted += length;
          return options.onProgress?.(deleted);
        },
        // Reading a failed result throws its GyreError.
        onFailed: (_, result) =>
          Promise.resolve()
            .then(() => result.text())
            .catch(fail),
      },
    );
  }
  return deleted;
}

/**
 * A bound outside the prefix selects all of its keys or none. The warning quotes no key: it would then appear anew for
 * each prefix, and keys may be private.
 */
function warnOfBounds(user: string, range: ListOptions): void {
  for (const name of ["start", "end"] as const) {
    const bound = range[name];
    if (bound && !String(bound).startsWith(range.prefix ?? ""))
      warnOnce(
        `${user}'s ${name} does not begin with the prefix. It is a whole key: put the prefix first`,
      );
  }
}

/** Checks the options, and binds every request and pause to their signal. Sends nothing yet. */
function startJob(
  { world, pacer, namespace }: Defaults,
  client: GyreClient,
  options: CountOptions,
) {
  checkList(options);
  checkCall(options);
  if (options.onProgress) checkFunction("onProgress", options.onProgress);
  const range = pickKnown(options, RANGE_OPTIONS);
  const { signal } = range;
  const time: Time = {
    nowMs: world.nowMs,
    sleep: (delayMs) => unlessAborted(world.sleep(delayMs, signal), signal),
  };
  const rateLimit = new RateLimitCache(pacer, range.namespace ?? namespace, time);
  const refresh = (operations: number): Promise<void> =>
    rateLimit.refresh(operations, limitsOf(range));
  const pace = rateLimit.pace(BULK_SHARE);
  let pages = 0;
  const listPage = async (wanted: ListOptions) => {
    await refresh(++pages);
    await pace.turn(1);
    return await client.listPage(wanted);
  };
  return { range, listPage, time, pace, refresh };
}
