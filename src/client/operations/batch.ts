/** Implements GyreClient.batch. */

import { withWholeKeys } from "../confinement/keys.ts";
import { checkNamespace, wrongType } from "../contract/checks.ts";
import type { HttpResponse } from "../contract/http.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { BATCH_OPTIONS } from "../contract/option-names.ts";
import type { BatchOperation, BatchOptions, BatchResult } from "../contract/types.ts";
import { CONTENT_TYPE, JSON_TYPE, namespacePath, withQuery } from "../contract/wire.ts";
import { limitsOf, pick } from "../encoding/inherited.ts";
import { readBatch, resultOf } from "../encoding/responses.ts";
import { wireOperation } from "../encoding/writes.ts";
import { mayBeExecuted } from "../transport/failures.ts";
import type { Outgoing, Requester } from "../transport/request.ts";
import type { Defaults } from "./defaults.ts";
import { inNamespace } from "./namespaces.ts";
import { isOwnError } from "./own-errors.ts";
import { fitsAgain, REDATES_MAX } from "./write-ids.ts";

/** The limit of a node. */
export const BATCH_OPS_MAX = 1_000;

export async function runBatch(
  defaults: Defaults,
  sender: Requester,
  given: readonly BatchOperation[],
  options: BatchOptions,
): Promise<readonly BatchResult[]> {
  if (!Array.isArray(given as unknown)) throw wrongType("operations", given, "an array");
  refuseUnknown("batch", options, BATCH_OPTIONS);
  // Encoded once, because the caller may reuse its buffers.
  const operations = given.map((operation) => {
    const encoded = wireOperation(operation);
    checkNamespace((operation as BatchOptions).namespace, options.namespace ?? defaults.namespace);
    return encoded as BatchOperation;
  });
  return await (defaults.sendBatch ?? sendBatch)(defaults, sender, operations, options);
}

/**
 * Sends the operations that a key refuses for this client's clock again, with the time that the refusal names.
 * REQUIRES: the operations are in their wire form.
 */
export async function sendBatch(
  defaults: Defaults,
  sender: Requester,
  operations: readonly BatchOperation[],
  options: BatchOptions,
): Promise<readonly BatchResult[]> {
  const { ids, written, numbers, pacer, prefix } = defaults;
  const namespace = options.namespace ?? defaults.namespace;
  const writes = operations.filter((operation) => operation.op !== "get");
  for (const { key } of withWholeKeys(prefix, writes)) written.add(namespace, key);
  // One id serves all operations. It would override a key of the caller's.
  const needsId = writes.length > 0 && writes.every((each) => each.idempotencyKey === undefined);
  const leftMs = pacer.countdown(options.timeoutMs);
  const send = (some: readonly BatchOperation[], issuedMs?: number): Promise<HttpResponse> => {
    const request = {
      ...batchRequest(namespace, withWholeKeys(prefix, some), options),
      ...(issuedMs && { timeoutMs: leftMs() }),
    };
    const sent = needsId ? ids.send(sender, namespace, request, issuedMs) : sender.send(request);
    return inNamespace(sent, defaults.kindOf(namespace, request.kind === "change"), request);
  };
  let hadMs = leftMs();
  const response = await send(operations);
  const results = readBatch(response, numbers, operations);
  for (let redated = 0; needsId; redated++) {
    let horizonMs = 0;
    for (const { error } of results) {
      if (error) ids.clock.refused(error);
      horizonMs = Math.max(horizonMs, Number(error?.["horizonMs"] ?? 0));
    }
    const again = redatable(operations, results);
    if (again.length === 0 || redated === REDATES_MAX || !fitsAgain(hadMs, leftMs())) break;
    hadMs = leftMs();
    const rest = again.map((i) => operations[i] as BatchOperation);
    try {
      const next = readBatch(await send(rest, horizonMs + 1), numbers, rest);
      for (const i of again) results[i] = next.shift() as BatchResult;
    } catch (failure) {
      if (!isOwnError(failure, limitsOf(options))) throw failure;
      // The other operations have taken effect, so the call must not fail as a whole.
      const isUncertain = mayBeExecuted(failure);
      for (const i of again)
        results[i] = resultOf(
          results[i] as BatchResult,
          response,
          operations[i]?.key,
          isUncertain && operations[i]?.op !== "get",
        );
      break;
    }
  }
  return results;
}

/** REQUIRES: the operations are in their wire form. */
export function batchRequest(
  namespace: string,
  operations: readonly BatchOperation[],
  options: BatchOptions,
): Outgoing {
  const isGet = operations.every(({ op }) => op === "get");
  const hasChange = operations.some(({ op }) => ["add", "touch", "take"].includes(op));
  const writeKind = hasChange ? "change" : "write";
  return {
    method: "POST",
    target: withQuery(
      namespacePath("batch", namespace),
      pick(options, "consistency", "conflict", "sloppy"),
    ),
    headers: { [CONTENT_TYPE]: JSON_TYPE, accept: JSON_TYPE },
    body: JSON.stringify({ ops: operations }),
    repeatable: isGet,
    kind: isGet ? "get" : writeKind,
    accept: [200],
    subject: { namespace, keys: operations.map(({ key }) => key) },
    ...limitsOf(options),
  };
}

/**
 * The indexes of each key's operations from its first refused one on, so that they keep their order. A key is left out
 * if one of these writes has taken effect, or may have.
 */
function redatable(
  operations: readonly BatchOperation[],
  results: readonly BatchResult[],
): number[] {
  const refused = new Set<string>();
  const blocked = new Set<string>();
  const indexes = operations.flatMap(({ op, key }, i) => {
    const { error } = results[i] ?? {};
    if (error?.["code"] === "receipt_dropped") refused.add(key);
    if (!refused.has(key)) return [];
    if (op !== "get" && (!error || error["indeterminate"])) blocked.add(key);
    return i;
  });
  return indexes.filter((i) => !blocked.has((operations[i] as BatchOperation).key));
}
