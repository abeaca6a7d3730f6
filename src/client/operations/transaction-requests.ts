/** The two requests of /v1/transaction: a commit, and a read of several keys. */

import type { KeptNumbers } from "../../core/encoding/json-numbers.ts";
import { withWholeKeys } from "../confinement/keys.ts";
import { checkCall, checkString, checkWrite, fieldsOf, wrongType } from "../contract/checks.ts";
import { adviseKind, reword } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { COMMIT_OPTIONS } from "../contract/option-names.ts";
import type { CommitOptions, Entry, TransactionResult } from "../contract/transaction-types.ts";
import type { BatchResult, CallOptions } from "../contract/types.ts";
import { CONTENT_TYPE, JSON_TYPE, namespacePath } from "../contract/wire.ts";
import { limitsOf, pickKnown } from "../encoding/inherited.ts";
import { readJson, readSibling, unreadableError } from "../encoding/responses.ts";
import { writeHeaders } from "../encoding/writes.ts";
import { errorOf, jsonOf } from "../transport/failures.ts";
import type { Outgoing, Requester } from "../transport/request.ts";
import type { Defaults } from "./defaults.ts";
import { isForeign, isOwnGyreError } from "./own-errors.ts";
import type { Reading } from "./transact-touches.ts";
import type { WireOperation } from "./transaction-builder.ts";

type Keyed = readonly Pick<WireOperation, "key">[];

/**
 * A commit is retried, hedged and dated like any write to an atomic key, and the node keeps one receipt for all of it.
 * So if an earlier attempt may have been executed, the error says so, whatever the last node has responded.
 */
export async function commit(
  { ids, written, prefix, namespace: usual }: Defaults,
  sender: Requester,
  operations: readonly WireOperation[],
  options: CommitOptions,
): Promise<TransactionResult> {
  fieldsOf(options, "{ timeoutMs: 5000 }");
  refuseUnknown("commit", options, COMMIT_OPTIONS);
  checkWrite(options);
  const { namespace = usual, idempotencyKey, issuedMs } = options;
  const whole = withWholeKeys(prefix, operations);
  for (const { op, key } of whole) if (op !== "check") written.add(namespace, key);
  const retryHeaders = writeHeaders(pickKnown(options, COMMIT_OPTIONS));
  const request = {
    ...transactionRequest(namespace, whole, retryHeaders),
    ...limitsOf(options),
  };
  try {
    const isDated = issuedMs || idempotencyKey === undefined;
    const response = await (isDated ? ids.send(sender, namespace, request) : sender.send(request));
    const committed = readCommitted(response);
    ids.atomic.add(namespace);
    return { ok: true, ...committed };
  } catch (error) {
    const refused = isOwnGyreError(error, request) && operations[Number(error.problem["index"])];
    if (refused) reword(error, `${error.message} (key ${JSON.stringify(refused.key)})`);
    // `ok: false` promises that nothing was written.
    if (!refused || error.status !== 412 || !error.reason || error.indeterminate)
      throw explained(error, request);
    const { reason, value } = error;
    return { ok: false, key: refused.key, reason, ...(value !== undefined && { value }) };
  }
}

/**
 * `forUpdate` keeps a coalescing client's commit behind the reads that came before this one. Such a read needs only the
 * values to be of one instant, so touches do not delay it.
 */
export async function readTogether(
  { ids, numbers, prefix, namespace: usual }: Defaults,
  sender: Requester,
  keys: readonly string[],
  options: CallOptions,
  forUpdate?: true,
): Promise<Reading> {
  if (!Array.isArray(keys as unknown)) throw wrongType("keys", keys, "an array");
  checkCall(options);
  const { namespace = usual } = options;
  const gets = keys.map((key): WireOperation => {
    checkString("a key", key);
    return { op: "get", key };
  });
  const accept = forUpdate ? `${JSON_TYPE}; touches=ignore` : JSON_TYPE;
  const request = transactionRequest(namespace, withWholeKeys(prefix, gets), { accept }, forUpdate);
  const response = await sender.send({ ...request, ...limitsOf(options) }).catch((error) => {
    throw explained(error, options);
  });
  const entries = readEntries(response, numbers, gets);
  ids.atomic.add(namespace);
  return { entries, response };
}

export function readEntries(response: HttpResponse, numbers: KeptNumbers, gets: Keyed): Entry[] {
  const { results } = readJson(response, numbers, "results") as { readonly results: BatchResult[] };
  return gets.map(({ key }, i) => {
    const result = results[i];
    if (result?.status === 404) return { key, value: undefined, etag: null, revision: null };
    if (!result?.etag) throw errorOf(response);
    const value = readSibling(result as Required<BatchResult>, key);
    return { key, value, etag: result.etag, revision: Number(result.revision) };
  });
}

/** REQUIRES: if there is a write, it has an idempotency key or will get a write id. */
export function transactionRequest(
  namespace: string,
  operations: readonly { readonly op: string; readonly key: string }[],
  headers: Readonly<Record<string, string>>,
  forUpdate?: true,
): Outgoing & { readonly body: string } {
  const isGet = operations.every(({ op }) => op === "get");
  return {
    method: "POST",
    target: namespacePath("transaction", namespace),
    headers: { [CONTENT_TYPE]: JSON_TYPE, accept: JSON_TYPE, ...headers },
    body: JSON.stringify({ ops: operations }),
    repeatable: true,
    kind: isGet ? "getTogether" : "commit",
    accept: [200],
    subject: { namespace, keys: operations.map(({ key }) => key), forUpdate },
  };
}

export function readCommitted(response: HttpResponse): { revision: number; etag: string } {
  const { revision, etag } = jsonOf(response);
  if (typeof etag !== "string") throw unreadableError(response);
  return { revision: Number(revision), etag };
}

/** The error to throw for a failed request. That of a missing namespace names the command that creates it. */
export function explained(error: unknown, call: CallOptions): unknown {
  return isForeign(error, call) ? error : adviseKind(error, "atomic");
}
