/**
 * What Workers KV accepts as a key, an expiry and metadata. Checks throw an HttpProblem or a Refusal. Workers match on
 * error texts, so those of limits begin as Cloudflare's do.
 */
import { utf8Decode, utf8Length } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { checkKeyText, isKeyTooLong } from "../../core/base/key-rules.ts";
import {
  CLOUDFLARE_CACHE_SECONDS_MIN,
  CLOUDFLARE_TTL_SECONDS_MIN,
  EXPIRES_AT_LAST_MS,
  KEY_BYTES_MAX,
  METADATA_BYTES_MAX,
  STALE_SECONDS_MAX,
} from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { numberOf } from "../../core/encoding/json-numbers.ts";
import type { Expiry } from "../../service/inputs.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";
import type { Query } from "../request/target.ts";
import { badBody, CodedProblem } from "./errors.ts";

/** What URL parsers rewrite: a dot segment, a backslash, and all but visible ASCII. */
const UNSAFE_IN_PATH = /(?:^|\/)(?:\.|%2e){1,2}(?:\/|$)|\\|[^!-~]/i;
const DECIMAL = /^-?\d+(?:\.\d+)?$/;
const SHOWN_CHARACTERS_MAX = 64;

/** Unlike the native API, these protocols have no `?key=`, so the path must carry keys such as `a%2F..%2Fb` too. */
export function keyOfPath(raw: string): string {
  const key = orNull(() => decodeURIComponent(raw));
  if (key === null) throw badRequest("The key in the path is not valid percent-encoded UTF-8");
  checkedKey(key);
  if (!UNSAFE_IN_PATH.test(raw)) return key;
  throw badRequest("Cannot read the key in the path: percent-encode it, slashes included");
}

export function checkedKey(key: unknown): string {
  if (typeof key !== "string") throw badBody("Cannot read a key: want a string");
  if (key === "." || key === "..") throw badRequest(`Illegal key name "${key}".`);
  checkKeyLength(key);
  const fault = checkKeyText(key);
  if (fault !== null) throw badRequest(fault);
  return key;
}

export function checkKeyLength(key: string): void {
  if (!isKeyTooLong(key)) return;
  throw new HttpProblem(
    "uri_too_long",
    `UTF-8 encoded length of ${utf8Length(key)} exceeds key length limit of ${KEY_BYTES_MAX}.`,
  );
}

export function checkSize(what: "Value" | "Metadata", bytes: number, bytesMax: number): void {
  if (bytes <= bytesMax) return;
  const detail = `${what} length of ${bytes} exceeds limit of ${bytesMax}.`;
  throw new HttpProblem("payload_too_large", detail, { extra: { bytesMax } });
}

/** The service checks that the text is JSON. */
export function metadataOfBytes(bytes: Uint8Array): string {
  checkSize("Metadata", bytes.length, METADATA_BYTES_MAX);
  const text = orNull(() => utf8Decode(bytes));
  if (text === null) throw badRequest("The metadata is not UTF-8");
  return text;
}

/** A TTL wins over a date. Each is a number, its text, null or undefined. */
export function expiryOf(date: unknown, ttl: unknown, nowMs: number): Expiry | null {
  const nowSeconds = Math.floor(nowMs / 1000);
  const least = CLOUDFLARE_TTL_SECONDS_MIN;
  const leftSeconds = EXPIRES_AT_LAST_MS / 1000 - nowSeconds;
  const tooLate = "It must end before the year 10000: is it in milliseconds?";
  if ((ttl ?? null) !== null) {
    const ttlSeconds = wholeOf(ttl);
    if (ttlSeconds >= least && ttlSeconds < leftSeconds) return { ttlSeconds };
    const why = ttlSeconds >= least ? tooLate : `Expiration TTL must be at least ${least}.`;
    throw new CodedProblem("expirationTtl", `Invalid expiration_ttl of ${shown(ttl)}. ${why}`);
  }
  if ((date ?? null) === null) return null;
  const unixSeconds = wholeOf(date);
  const seconds = unixSeconds - nowSeconds;
  if (seconds >= least && seconds <= leftSeconds) return { unixSeconds };
  const why =
    seconds >= least ? tooLate : `Want a Unix time at least ${counted(least, "second")} from now.`;
  throw badRequest(`Invalid expiration of ${shown(date)}. ${why}`);
}

/** The `stale=` of a `cacheTtl`. One beyond its limit is shortened, which only makes results fresher. */
export function staleSecondsOf(cacheTtl: unknown): number | null {
  if ((cacheTtl ?? null) === null) return null;
  const seconds = wholeOf(cacheTtl);
  if (seconds >= CLOUDFLARE_CACHE_SECONDS_MIN) return Math.min(seconds, STALE_SECONDS_MAX);
  throw badRequest(
    `Invalid cache_ttl of ${shown(cacheTtl)}. Cache TTL must be at least ${CLOUDFLARE_CACHE_SECONDS_MIN}.`,
  );
}

export function countOf(query: Query, name: string, min: number, max: number): number | null {
  const text = query.get(name);
  if (text === undefined) return null;
  const count = wholeOf(text);
  if (count >= min && count <= max) return count;
  throw badRequest(`Invalid ${name} of ${shown(text)}. Want a number from ${min} to ${max}.`);
}

/** In whole Unix seconds; undefined for never. */
export function expirationOf({
  expiresAtMs,
}: {
  readonly expiresAtMs: number;
}): number | undefined {
  return expiresAtMs === 0 ? undefined : Math.floor(expiresAtMs / 1000);
}

/** Parses a short body that is a JSON object with no other fields than `known`. An empty one counts as `{}`. */
export function fieldsOf(body: Uint8Array, known: readonly string[]): Record<string, unknown> {
  const json: unknown = body.length === 0 ? {} : orNull(() => JSON.parse(utf8Decode(body)));
  if (typeof json !== "object" || json === null || Array.isArray(json)) {
    throw badBody(`Cannot read the body: want a JSON object { ${known.join(", ")} } in UTF-8`);
  }
  checkFields(json, known);
  return json as Record<string, unknown>;
}

export function checkFields(fields: object, known: readonly string[]): void {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw badBody(`Unknown field "${shown(unknown)}": want only ${known.join(", ")}`);
}

export function flagOf(fields: Readonly<Record<string, unknown>>, name: string): boolean {
  const flag = fields[name] ?? false;
  if (typeof flag === "boolean") return flag;
  throw badBody(`Cannot read "${name}": want true or false`);
}

/** A client's value, short enough for a message. */
export function shown(value: unknown): string {
  const isScalar = typeof value !== "object" || numberOf(value) !== null;
  return isScalar ? String(value).slice(0, SHOWN_CHARACTERS_MAX).toWellFormed() : "another type";
}

/** Drops a fraction, as Cloudflare does. NaN for what is not a number. */
function wholeOf(value: unknown): number {
  const isText = typeof value === "string" && DECIMAL.test(value);
  return Math.trunc(isText ? Number(value) : (numberOf(value) ?? Number.NaN));
}
