/** Encodes the options of writes, for single requests and for batches. */

import { cannotUse, checkWrite, isObject, wrongType } from "../contract/checks.ts";
import { toJson } from "../contract/json.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import { OPERATION_FIELDS } from "../contract/option-names.ts";
import type { AddOptions, BatchOperation, PutValue, WriteOptions } from "../contract/types.ts";
import { ISSUED, JSON_TYPE, randomId, toBase64, toBytes } from "../contract/wire.ts";
import type { Outgoing } from "../transport/request.ts";
import { sizeOf } from "../transport/timeouts.ts";
import { Upload } from "../transport/upload.ts";
import { pickKnown } from "./inherited.ts";

export const DEFAULT_TIMEOUT_MS = 10_000;
/**
 * A large put may queue behind others, and fetch shows no progress. The server ends one that stalls. Node's fetch waits
 * no longer than this for a response.
 */
const UPLOAD_TIMEOUT_MS = 300_000;
const SHORT_BODY_BYTES = 256 * 1024;
/** Whole milliseconds from 2001 to 2286, which rules out seconds and microseconds. */
const ISSUED_MS = /^\d{13}$/;

export type ChangeQuery =
  | ({ readonly add: number } & Pick<AddOptions, "min" | "max" | "windowMs" | "atMs">)
  | { readonly touch: true; readonly ifTtlBelow: number | undefined }
  | { readonly take: true };

/** Names the options that only the write of an update has, and that go into its query. */
export const TOUCH_TERMS: unique symbol = Symbol();

export interface WithTouchTerms {
  readonly [TOUCH_TERMS]?: { readonly ignoreTouches: true; readonly keepTtl?: true | undefined };
}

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

type WithoutNull<Fields> = Omit<Fields, "expires"> & { readonly expires?: number | undefined };

/** Results have an `expires` of null for never. On the wire that is a `ttl` of 0, which overrides a default TTL. */
export function withNever<Fields extends object>(fields: Fields): WithoutNull<Fields> {
  const { expires, ttl } = fields as { readonly expires?: unknown; readonly ttl?: unknown };
  const sent = expires === null ? { ...fields, expires: undefined, ttl: ttl ?? 0 } : fields;
  return sent as WithoutNull<Fields>;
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

/**
 * The JSON form of an operation. The server refuses one whose fields have wrong values, and says which.
 * @throws TypeError for what the server would ignore, or could not see.
 */
export function wireOperation(given: BatchOperation): object {
  if (!isObject(given))
    throw wrongType("an operation", given, 'an object such as { op: "get", key }');
  if (!Object.hasOwn(OPERATION_FIELDS, given.op))
    throw wrongType("op", given.op, `one of ${Object.keys(OPERATION_FIELDS).join(", ")}`);
  const known: Known = OPERATION_FIELDS[given.op];
  refuseUnknown(`a batch's ${given.op}`, given, known);
  if (given.op === "get") return { op: given.op, key: given.key };
  checkWrite(given);
  const all: Readonly<Record<string, unknown>> = pickKnown(given, known);
  const { namespace: _, issuedMs, text, value, json, ...fields } = all;
  const operation = {
    ...withNever(fields),
    context: given.context ?? undefined,
    issued: issuedMs,
    idempotencyKey: idempotencyKeyOf(given),
  };
  // NaN as a bound or an expiry would travel as null, which means none.
  toJson("an operation", operation);
  if (given.op !== "put") return operation;
  // An operation of a class may well have a method of this name.
  const isJson = json !== undefined && typeof json !== "function";
  if (Number(isJson) + Number(text !== undefined) + Number(value !== undefined) !== 1)
    throw cannotUse("a put in a batch without exactly one of text, json and value");
  if (typeof value === "string") return { ...operation, value };
  // JSON cannot hold bytes.
  const content = isJson ? toJson("json", json) : (text ?? value);
  const contentType = given.contentType ?? (isJson ? JSON_TYPE : undefined);
  return { ...operation, contentType, value: toBase64(toBytes(content as PutValue)) };
}
