/** Encodes the options of writes, for single requests and for batches. */

import { cannotUse, isObject, wrongType } from "../contract/checks.ts";
import type { AddOptions, BatchOperation, PutValue, WriteOptions } from "../contract/types.ts";
import { ISSUED, JSON_TYPE, randomId, toBase64, toBytes } from "../contract/wire.ts";
import type { Outgoing } from "../transport/request.ts";
import { sizeOf } from "../transport/timeouts.ts";
import { Upload } from "../transport/upload.ts";
import { withInherited } from "./inherited.ts";

export const DEFAULT_TIMEOUT_MS = 10_000;
/**
 * A large put may queue behind others, and fetch shows no progress. The server ends one that stalls. Node's fetch waits
 * no longer than this for a response.
 */
const UPLOAD_TIMEOUT_MS = 300_000;
const SHORT_BODY_BYTES = 256 * 1024;
/** Whole milliseconds from 2001 to 2286, which rules out seconds and microseconds. */
const ISSUED_MS = /^\d{13}$/;

/** A class of operations may have other members, which the server would refuse. */
const WRITE_FIELDS =
  "op key value text by min max context ifMatch ifNoneMatch idempotencyKey sequence issuedMs ttl expires contentType metadata";

export type ChangeQuery =
  | ({ readonly add: number } & Pick<AddOptions, "min" | "max" | "windowMs" | "atMs">)
  | { readonly touch: true }
  | { readonly take: true };

/** The default timeout of a large put. Undefined for other writes. */
export function longTimeoutMs(body: Outgoing["body"]): number | undefined {
  return body instanceof Upload || sizeOf(body) > SHORT_BODY_BYTES ? UPLOAD_TIMEOUT_MS : undefined;
}

type Conditions = Pick<WriteOptions, "ifMatch" | "ifNoneMatch" | "idempotencyKey" | "issuedMs">;

/**
 * The caller's key, or a fresh one for a conditional write. Bun, Deno and browsers resend a request by themselves when
 * a kept-alive connection dies. Without a key the second copy would fail the condition that the first has changed.
 * @throws TypeError for a wrong `issuedMs`.
 */
function idempotencyKeyOf({
  ifMatch,
  ifNoneMatch,
  idempotencyKey,
  issuedMs,
}: Conditions): string | undefined {
  if (issuedMs !== undefined && !(idempotencyKey && ISSUED_MS.test(String(issuedMs))))
    throw cannotUse("issuedMs: want a time from Date.now(), and an idempotencyKey");
  if (idempotencyKey !== undefined || (ifMatch ?? ifNoneMatch) === undefined) return idempotencyKey;
  return randomId();
}

export function writeHeaders(options: WriteOptions): Record<string, string> {
  const { context, ifMatch, ifNoneMatch, sequence, issuedMs } = options;
  const all = {
    "gyre-context": typeof context === "string" ? context : undefined,
    "if-match": ifMatch,
    "if-none-match": ifNoneMatch,
    "idempotency-key": idempotencyKeyOf(options),
    "gyre-sequence": sequence,
    [ISSUED]: issuedMs,
  };
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(all))
    if (value !== undefined) headers[name] = String(value);
  return headers;
}

/** The JSON form of an operation. The server refuses one that is malformed, and says which. */
export function wireOperation(given: BatchOperation): object {
  if (!isObject(given))
    throw wrongType("an operation", given, 'an object such as { op: "get", key }');
  if (given.op === "get") return withInherited(given, "op key");
  const operation = withInherited(given, WRITE_FIELDS);
  const { issuedMs, ...fields } = operation;
  const keyed = { issued: issuedMs, ...fields, idempotencyKey: idempotencyKeyOf(operation) };
  if (keyed.op !== "put" || typeof keyed.value === "string") return keyed;
  // JSON cannot hold bytes.
  const { text, value, ...rest } = keyed;
  // Only in place of other content, because an operation of a class may well have a method of this name.
  if (text === undefined && value === undefined && "json" in given) {
    const encoded = toBase64(toBytes(JSON.stringify(given.json)));
    return { ...rest, json: undefined, contentType: rest.contentType ?? JSON_TYPE, value: encoded };
  }
  return { ...rest, value: toBase64(toBytes((text ?? value) as PutValue)) };
}
