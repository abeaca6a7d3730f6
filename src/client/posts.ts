/** Builds the POST requests: add, touch, take and batch. */
import { checkWrite } from "./checks.ts";
import type { BatchOperation, BatchOptions, PutOptions } from "./types.ts";
import type { Outgoing } from "./upload.ts";
import { keyPath, namespacePath, withQuery } from "./wire.ts";
import { writeHeaders } from "./writes.ts";

export type ChangeQuery =
  | { readonly add: number; readonly min: number | undefined; readonly max: number | undefined }
  | { readonly touch: true }
  | { readonly take: true };

export function changeRequest(
  namespace: string,
  key: string,
  query: ChangeQuery,
  options: PutOptions,
): Outgoing {
  checkWrite(options);
  const { consistency, w, sloppy, ttl, expires } = options;
  return {
    method: "POST",
    target: withQuery(keyPath(namespace, key), { ...query, consistency, w, sloppy, ttl, expires }),
    headers: writeHeaders(options),
    // Counters refuse an idempotency key.
    repeatable: options.idempotencyKey !== undefined,
    isChange: true,
    accept: "add" in query ? [200] : [200, 204, 404],
    subject: { namespace, keys: [key] },
    timeoutMs: options.timeoutMs,
    signal: options.signal,
  };
}

/** REQUIRES: the operations are in their wire form. */
export function batchRequest(
  namespace: string,
  operations: readonly BatchOperation[],
  options: BatchOptions,
): Outgoing {
  const { consistency, conflict, sloppy } = options;
  const isGet = operations.every(({ op }) => op === "get");
  return {
    method: "POST",
    target: withQuery(namespacePath("batch", namespace), { consistency, conflict, sloppy }),
    headers: { "content-type": "application/json", accept: "application/json" },
    body: JSON.stringify({ ops: operations }),
    repeatable: isGet,
    isGet,
    isChange: operations.some(({ op }) => ["add", "touch", "take"].includes(op)),
    accept: [200],
    subject: { namespace, keys: operations.map(({ key }) => key) },
    timeoutMs: options.timeoutMs,
    signal: options.signal,
  };
}
