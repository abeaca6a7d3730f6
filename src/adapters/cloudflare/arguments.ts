/**
 * Converts and checks arguments as a Worker's binding does, so that code which passes here also runs on Cloudflare.
 * Programs match on the texts of refusals, so these are part of the interface.
 */
import { wrongType } from "../../client/contract/checks.ts";
import { type Known, refuseUnknown } from "../../client/contract/known-options.ts";
import type { PutOptions } from "../../client/contract/types.ts";
import { type ByteStream, type Bytes, hasTag, toBytes } from "../../client/contract/wire.ts";
import { isStream } from "../../client/transport/upload.ts";
import type { KVListOptions, KVPutOptions, KVReadAs } from "./types.ts";

const READ_OPTIONS: Known<Exclude<KVReadAs<"text">, string>> = { type: true, cacheTtl: true };
const PUT_OPTIONS: Known<KVPutOptions> = { expirationTtl: true, expiration: true, metadata: true };
const LIST_OPTIONS: Known<KVListOptions> = { prefix: true, limit: true, cursor: true };

// The limits of Workers KV. Beyond each, the call is refused.
const KEY_BYTES_MAX = 512;
const METADATA_BYTES_MAX = 1024;
const VALUE_BYTES_MAX = 25 * 1024 * 1024;
const BULK_KEYS_MAX = 100;
const LIST_KEYS_MAX = 1000;
const TTL_SECONDS_MIN = 60;
const CACHE_TTL_SECONDS_MIN = 30;
/** The most that `stale=` accepts. A longer cacheTtl is lowered to it, which only makes results fresher. */
const STALE_SECONDS_MAX = 86_400;

/** A call that Workers KV would refuse with this HTTP status. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  readonly status: number;

  constructor(status: number, reason: string, options?: ErrorOptions) {
    super(reason, options);
    this.status = status;
  }
}

const isReserved = (key: string): boolean => key === "" || key === "." || key === "..";

export function parseKey(given: unknown): string {
  const key = String(given);
  if (isReserved(key)) throw new TypeError(`Cannot use "${key}" as a key of Workers KV`);
  return withinKeyLimit(key);
}

/** Without duplicates. */
export function parseKeys(given: readonly unknown[]): string[] {
  if (given.length === 0) throw new Refusal(400, "You must request a minimum of 1 key");
  if (given.length > BULK_KEYS_MAX)
    throw new Refusal(400, `You can request a maximum of ${BULK_KEYS_MAX} keys`);
  return [...new Set(given.map(String))].map((key) => {
    if (isReserved(key)) throw new Refusal(400, `Illegal key name "${key}".`);
    return withinKeyLimit(key);
  });
}

function withinKeyLimit(key: string): string {
  const { length } = toBytes(key);
  if (length <= KEY_BYTES_MAX) return key;
  throw new Refusal(
    414,
    `UTF-8 encoded length of ${length} exceeds key length limit of ${KEY_BYTES_MAX}.`,
  );
}

export function parseValue(given: unknown): Bytes | ByteStream {
  if (isStream(given)) return given;
  if (!ArrayBuffer.isView(given) && !hasTag(given, "ArrayBuffer") && Object(given) === given)
    throw wrongType("a value", given, "a string, bytes or a ReadableStream");
  const bytes = toBytes(given === null ? "null" : (given as string));
  checkLength("Value", bytes.length, VALUE_BYTES_MAX);
  // The caller may reuse its buffer as soon as put returns, while a retry reads it later.
  return typeof given === "string" ? bytes : bytes.slice();
}

export function checkBulkBytes(totalBytes: number): void {
  checkLength("Total", totalBytes, VALUE_BYTES_MAX);
}

function checkLength(name: string, bytes: number, bytesMax: number): void {
  if (bytes > bytesMax)
    throw new Refusal(413, `${name} length of ${bytes} exceeds limit of ${bytesMax}.`);
}

export function parseRead(given: unknown): { type: string; stale: number | undefined } {
  const { type = "text", cacheTtl } =
    typeof given === "string" ? { type: given } : fieldsOf("get", given, READ_OPTIONS);
  const seconds = parseInteger("cacheTtl", cacheTtl);
  if (seconds !== undefined && seconds < CACHE_TTL_SECONDS_MIN)
    throw invalid("cache_ttl", seconds, `Cache TTL must be at least ${CACHE_TTL_SECONDS_MIN}.`);
  return { type: String(type), stale: seconds && Math.min(seconds, STALE_SECONDS_MAX) };
}

export function parsePut(given: unknown, nowMs: number): PutOptions {
  // unstorage's driver for a binding passes its `ttl` on, beside the `expirationTtl` that it has made of it.
  const known = "expirationTtl" in Object(given) ? { ...PUT_OPTIONS, ttl: false } : PUT_OPTIONS;
  const { expiration, expirationTtl, metadata } = fieldsOf("put", given, known);
  const ttl = parseInteger("expirationTtl", expirationTtl);
  const date = parseInteger("expiration", expiration);
  const expires = ttl === undefined ? date : undefined;
  if (ttl !== undefined && ttl < TTL_SECONDS_MIN)
    throw invalid("expiration_ttl", ttl, `Expiration TTL must be at least ${TTL_SECONDS_MIN}.`);
  if (expires !== undefined && expires < Math.floor(nowMs / 1000) + TTL_SECONDS_MIN)
    throw invalid("expiration", expires, `It must be at least ${TTL_SECONDS_MIN} s from now.`);
  if (metadata === undefined || metadata === null) return { ttl, expires };
  const json: string | undefined = hasTag(metadata, "Promise")
    ? undefined
    : JSON.stringify(metadata);
  if (json === undefined) throw wrongType("metadata", metadata, "a JSON value");
  checkLength("Metadata", toBytes(json).length, METADATA_BYTES_MAX);
  return { ttl, expires, metadata };
}

export function parseList(given: unknown): {
  limit: number;
  prefix: string | undefined;
  cursor: string | undefined;
} {
  const { limit, prefix, cursor } = fieldsOf("list", given, LIST_OPTIONS);
  const count = parseInteger("limit", limit) ?? 0;
  if (count > LIST_KEYS_MAX)
    throw invalid("key_count_limit", count, `It must be at most ${LIST_KEYS_MAX}.`);
  return {
    limit: count > 0 ? count : LIST_KEYS_MAX,
    prefix: withinKeyLimit(String(prefix ?? "")) || undefined,
    cursor: String(cursor ?? "") || undefined,
  };
}

function invalid(name: string, value: number, rule: string): Refusal {
  return new Refusal(400, `Invalid ${name} of ${value}. ${rule}`);
}

/** Not a copy, because a binding also reads inherited properties and getters. */
function fieldsOf(
  method: string,
  options: unknown,
  known: Known,
): Readonly<Record<string, unknown>> {
  if (options !== undefined && typeof options !== "object")
    throw wrongType("options", options, "an object");
  refuseUnknown(`KV ${method}`, options, known);
  return Object(options);
}

/** A binding takes 32-bit integers. It drops a fraction, and reads what is not a number as 0. */
function parseInteger(name: string, given: unknown): number | undefined {
  if (given === undefined) return undefined;
  const number = Number(given);
  const whole = Number.isFinite(number) ? Math.trunc(number) : 0;
  if (whole !== (whole | 0))
    throw new TypeError(`Cannot use ${number} as ${name}: want a 32-bit integer`);
  return whole;
}
