/** Implements GyreClient.count and deleteAll. Each holds one page of keys at a time. */

import { cannotUse, checkCall, checkFunction, checkList, checkString } from "../contract/checks.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { COUNT_OPTIONS, DELETE_ALL_OPTIONS, RANGE_OPTIONS } from "../contract/option-names.ts";
import { checkBounds, refusePartialPrefix } from "../contract/ranges.ts";
import type {
  BatchOperation,
  BatchResult,
  CountOptions,
  DeleteAllOptions,
  GyreClient,
  ListPageOptions,
} from "../contract/types.ts";
import { limitsOf, pick, pickKnown, withInherited } from "../encoding/inherited.ts";
import { mayBeExecuted } from "../transport/failures.ts";
import type { Requester } from "../transport/request.ts";
import { unlessAborted } from "../transport/signals.ts";
import { sendBatch } from "./batch.ts";
import type { Defaults } from "./defaults.ts";
import { DeletePages } from "./delete-pages.ts";
import { deleteKeys, retryOn, withRetry } from "./deletion.ts";
import { afterWrite, isOwnError } from "./own-errors.ts";
import { BULK_SHARE, type Time } from "./pace.ts";
import { pagesOf, requestCount, withPageSize } from "./pages.ts";
import { RateLimitCache } from "./rate-limit-cache.ts";

export async function countKeys(
  defaults: Defaults,
  client: GyreClient,
  sender: Requester,
  options: CountOptions,
): Promise<number> {
  const { range, listPage, beforePage } = startJob(defaults, client, options);
  refuseUnknown("count", options, COUNT_OPTIONS);
  checkBounds("count", range);
  let counted = 0;
  for (let wanted = withPageSize(range); ;) {
    await beforePage();
    const page = await requestCount(defaults, sender, wanted);
    if (page === null) break;
    counted += page.count;
    await options.onProgress?.(counted);
    if (page.cursor === undefined) return counted;
    wanted = { ...withInherited(wanted), cursor: page.cursor };
  }
  // Only a list knows its last key, from which it can outlast a cursor. So it begins again.
  let listed = 0;
  for await (const { keys } of pagesOf(range, listPage)) {
    listed += keys.length;
    if (listed >= counted) await options.onProgress?.(listed);
  }
  return listed;
}

export async function deleteRange(
  defaults: Defaults,
  client: GyreClient,
  sender: Requester,
  options: DeleteAllOptions,
): Promise<number> {
  const { range, beforePage, time, pace, refresh } = startJob(defaults, client, options);
  const pages = new DeletePages(defaults, sender);
  const listPage = (wanted: ListPageOptions) => beforePage().then(() => pages.request(wanted));
  checkSelection(options);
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
      const results = await (defaults.sendBatch ?? sendBatch)(
        defaults,
        sender,
        pages.withContexts(operations),
        batchOptions,
      );
      mayHaveDeleted ||= results.some(({ error }) => !error || error["indeterminate"] === true);
      return results;
    } catch (error) {
      mayHaveDeleted ||= isOwnError(error, batchOptions) && mayBeExecuted(error);
      return fail(error);
    }
  };
  // A key whose policy shows a tombstone may still have a value beside it.
  const listed: typeof range = { ...range, conflict: range.conflict ?? "siblings" };
  for await (const { keys } of pagesOf(listed, (next) => read(() => listPage(next)))) {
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

/** @throws TypeError for options that would delete more than the caller may have meant. */
function checkSelection(options: DeleteAllOptions): void {
  refuseUnknown("deleteAll", options, DELETE_ALL_OPTIONS);
  const { prefix = "" } = options;
  checkString("prefix", prefix);
  if (prefix === "" && options.all !== true)
    throw cannotUse("deleteAll without a prefix: pass all: true if every key may be deleted");
  if (options.allowPartialPrefix !== true)
    refusePartialPrefix(prefix, ", or pass allowPartialPrefix: true");
  for (const name of ["start", "end"] as const) {
    if (name in options && options[name] === undefined)
      throw cannotUse(`undefined as ${name} with deleteAll: for no bound, leave it out`);
  }
  checkBounds("deleteAll", options);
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
  const beforePage = async (): Promise<void> => {
    await refresh(++pages);
    await pace.turn(1);
  };
  const listPage = async (wanted: ListPageOptions) => {
    await beforePage();
    return await client.listPage(wanted);
  };
  return { range, listPage, beforePage, time, pace, refresh };
}
