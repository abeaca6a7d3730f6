/** Sends a batch as one request for each owner of its keys. */

import { wholeKey } from "../confinement/keys.ts";
import { type ClientError, GyreError } from "../contract/errors.ts";
import type { BatchOperation, BatchOptions, BatchResult } from "../contract/types.ts";
import { Result } from "../encoding/content.ts";
import { BATCH_OPS_MAX, sendBatch } from "../operations/batch.ts";
import type { Defaults } from "../operations/defaults.ts";
import { isOwnError } from "../operations/own-errors.ts";
import { mayBeExecuted } from "../transport/failures.ts";
import type { Requester } from "../transport/request.ts";
import type { Owner } from "./owner-table.ts";
import type { Router } from "./router.ts";

/** Rejects only if no part has results. Otherwise the operations of a part that failed get its error as theirs. */
export async function sendSplit(
  router: Router,
  defaults: Defaults,
  sender: Requester,
  operations: readonly BatchOperation[],
  options: BatchOptions,
): Promise<readonly BatchResult[]> {
  const namespace = options.namespace ?? defaults.namespace;
  // A session sends one request at a time, so its parts would take turns.
  const parts = "token" in sender ? [] : partsOf(router, defaults, namespace, operations);
  if (parts.length < 2) return await sendBatch(defaults, sender, operations, options);
  const results: BatchResult[] = [];
  const failures: ClientError[] = [];
  const sendPart = async (indexes: readonly number[]): Promise<void> => {
    const part = indexes.map((index) => operations[index] as BatchOperation);
    const done = await sendBatch(defaults, sender, part, options).catch((error: unknown) => {
      if (!isOwnError(error, { signal: options.signal })) throw error;
      failures.push(error);
      return part.map((operation) => failedResult(operation, error));
    });
    for (const [at, index] of indexes.entries()) results[index] = done[at] as BatchResult;
  };
  await Promise.all(parts.map(sendPart));
  if (failures.length === parts.length) throw failures.find(mayBeExecuted) ?? failures[0];
  return results;
}

/** The indexes of each owner's operations. Empty for a batch that a node may refuse as a whole, as it still should. */
function partsOf(
  router: Router,
  { ids, prefix }: Defaults,
  namespace: string,
  operations: readonly BatchOperation[],
): number[][] {
  const keys = operations.map(({ key }) => wholeKey(prefix, key));
  const hasDuplicates = !ids.atomic.has(namespace) && new Set(keys).size < keys.length;
  if (keys.length > BATCH_OPS_MAX || hasDuplicates) return [];
  const isGet = operations.every(({ op }) => op === "get");
  const routes = router.routes(namespace, isGet);
  if (!routes) return [];
  const parts = new Map<Owner | undefined, number[]>();
  for (const [index, key] of keys.entries()) parts.getOrInsert(routes.ownerOf(key), []).push(index);
  return [...parts.values()];
}

/** Without a refusal to quote, it is a 503, like that of an operation whose replicas did not respond. */
function failedResult({ op }: BatchOperation, error: ClientError): BatchResult {
  const refusal = error instanceof GyreError && !error.wrongAddress ? error : undefined;
  const problem = {
    code: refusal?.code ?? "unavailable",
    detail: error.message,
    indeterminate: op !== "get" && mayBeExecuted(error),
  };
  const origin = { headers: new Headers(), endpoint: error.endpoint };
  return new Result({ status: refusal?.status ?? 503, error: problem }, origin);
}
