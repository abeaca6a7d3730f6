/**
 * Parses one import item and validates it by the server's namespace-independent rules. A dry run therefore finds what
 * the store would reject, and an oversized value does not fail its whole batch.
 */
import { base64Encode, utf8Encode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { checkContentType, checkKeyText, checkMetadataText } from "../../core/base/key-rules.ts";
import { METADATA_BYTES_MAX, VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import { parseJson } from "../../core/encoding/json-numbers.ts";
import {
  decodeBase64,
  isDeeper,
  kindOf,
  MAP_HINT,
  secondsOf,
  unixSecondsOf,
} from "./bulk-fields.ts";

/**
 * `ndjson`: one object per line, `{"key", "value" | "value_b64", "expiration"?, "metadata"?, "content_type"?}`.
 * `wrangler`: the array of `wrangler kv bulk put`, `[{"key", "value", "base64"?, "expiration"?, "expiration_ttl"?,
 * "metadata"?}]`. Times are unix seconds. Both accept all fields, because tools convert between the formats.
 */
export type BulkFormat = "ndjson" | "wrangler";

/** The unparsed text of one item of a file, or the key of an item of a store. */
export interface RawItem {
  readonly text: Uint8Array;
  /** The item's first line, 1-based. 0 for an item of a store. */
  readonly line: number;
  /** 0-based. The journal identifies items by it. */
  readonly index: number;
  /** True if the line number alone identifies the item. */
  readonly isLine: boolean;
}

export interface BulkItem {
  readonly raw: RawItem;
  readonly key: string;
  /** Base64, as a batch request expects it. */
  readonly value: string;
  readonly expires?: number;
  readonly ttl?: number;
  readonly metadata?: unknown;
  readonly contentType?: string;
}

/** An unusable item. The import continues with the others. */
export interface ItemFault {
  /** Null if the fault concerns the whole file, the rest of which cannot be read. */
  readonly raw: RawItem | null;
  /** Null if the key is missing or unreadable. */
  readonly key: string | null;
  readonly reason: string;
}

export type ParsedItem =
  | { readonly status: "item"; readonly item: BulkItem }
  | { readonly status: "fault"; readonly fault: ItemFault };

export const ITEM_FIELDS: readonly string[] = [
  "key",
  "value",
  "value_b64",
  "base64",
  "expiration",
  "expiration_ttl",
  "metadata",
  "content_type",
];

export type Fields = Readonly<Record<string, unknown>>;

export const NOT_UTF8 =
  "not UTF-8: save the file as UTF-8, or name its encoding, as in --encoding windows-1252";
const UTF8_STRICT = new TextDecoder("utf-8", { fatal: true });

export function parseItem(raw: RawItem): ParsedItem {
  return checkItem(raw, null, () => fieldsOf(raw));
}

/** Validates the fields that `read` returns, where `value` may be bytes. A TypeError from `read` becomes a fault. */
export function checkItem(raw: RawItem, knownKey: string | null, read: () => Fields): ParsedItem {
  let key = knownKey;
  try {
    const fields = read();
    if (typeof fields["key"] === "string") key = fields["key"];
    return { status: "item", item: readItem(raw, fields) };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return { status: "fault", fault: { raw, key: key ?? firstKeyIn(raw), reason: error.message } };
  }
}

const KEY_FIRST = /^\s*\{\s*"key"\s*:\s*"((?:[^"\\]|\\["\\/])*)"/;
const HEAD_BYTES = 2048;

/** Recovers the key of a malformed item, which usually comes first. Null if it does not, or has unusual escapes. */
function firstKeyIn(raw: RawItem): string | null {
  const head = new TextDecoder().decode(raw.text.subarray(0, HEAD_BYTES));
  return KEY_FIRST.exec(head)?.[1]?.replace(/\\(.)/g, "$1") ?? null;
}

/** @throws TypeError */
function fieldsOf(raw: RawItem): Fields {
  const parsed = readJson(strictText(raw.text));
  if (kindOf(parsed) !== "an object")
    throw new TypeError(`want a JSON object for each item, not ${kindOf(parsed)}`);
  return parsed as Fields;
}

/** @throws TypeError */
export function strictText(bytes: Uint8Array): string {
  try {
    return UTF8_STRICT.decode(bytes);
  } catch (error) {
    throw new TypeError(NOT_UTF8, { cause: error });
  }
}

/** Preserves the notation of numbers, because metadata is stored as written. @throws TypeError */
export function readJson(text: string): unknown {
  try {
    return parseJson(text, "notation");
  } catch (error) {
    if (error instanceof RangeError) throw new TypeError("nested too deeply", { cause: error });
    // Tolerate a trailing comma after the last field.
    const withoutComma = text.replace(/([^,\s])\s*,\s*\}\s*$/, "$1}");
    if (withoutComma !== text) return readJson(withoutComma);
    // The parser's position is relative to the item; a reader would mistake it for one in the file.
    const reason = (error as Error).message
      .replace(/^JSON Parse error: /, "")
      .replace(/ \(line \d+ column \d+\)$/, "")
      .replace(/(?: in JSON)? at position (\d+)$/, ", $1 characters into the item");
    throw new TypeError(`not JSON: ${reason}`, { cause: error });
  }
}

/** @throws TypeError */
function readItem(raw: RawItem, fields: Fields): BulkItem {
  const { key } = fields;
  const unknown = Object.keys(fields).find((name) => !ITEM_FIELDS.includes(name));
  // Ignoring an unknown field would silently lose data.
  if (unknown !== undefined) {
    const hint = key === undefined && fields["value"] === undefined ? `. ${MAP_HINT}` : "";
    throw new TypeError(
      `unknown field ${JSON.stringify(unknown)}, want some of ${ITEM_FIELDS.join(", ")}${hint}`,
    );
  }
  if (typeof key !== "string") throw new TypeError(`want a key: a string, not ${kindOf(key)}`);
  refuse(checkKeyText(key));
  return {
    raw,
    key,
    value: valueIn(fields),
    ...expiryIn(fields),
    ...metadata(fields["metadata"]),
    ...contentType(fields["content_type"]),
  };
}

/** @throws TypeError unless `reason` is null. */
function refuse(reason: string | null): void {
  if (reason !== null) throw new TypeError(reason);
}

/** Returns the value in the only base64 form that the server accepts. */
function valueIn(fields: Fields): string {
  const { value, value_b64: packed, base64 } = fields;
  if (value instanceof Uint8Array) return encoded(value);
  if ((value === undefined) === (packed === undefined))
    throw new TypeError("want either value (a string) or value_b64 (base64)");
  if (packed !== undefined) {
    if ((base64 ?? true) !== true)
      throw new TypeError("want value_b64, or value with base64, not both");
    return checked("value_b64", packed);
  }
  if (base64 !== undefined && base64 !== null && typeof base64 !== "boolean")
    throw new TypeError(`want base64 to be true or false, not ${kindOf(base64)}`);
  if (base64 === true) return checked("value", value);
  if (typeof value !== "string") {
    const hint = value === null ? "" : ": serialize JSON to a string first, as JSON.stringify does";
    throw new TypeError(`want value to be a string, not ${kindOf(value)}${hint}`);
  }
  if (!value.isWellFormed()) {
    throw new TypeError(
      "value contains a lone surrogate: the text was probably cut in the middle of an emoji",
    );
  }
  return encoded(utf8Encode(value));
}

function checked(name: string, value: unknown): string {
  if (typeof value !== "string")
    throw new TypeError(`want ${name} to be base64, not ${kindOf(value)}`);
  const { bytes, isUsual } = decodeBase64(name, value);
  refuse(checkValueLength(bytes.length));
  return isUsual ? value : base64Encode(bytes);
}

function encoded(value: Uint8Array): string {
  refuse(checkValueLength(value.length));
  return base64Encode(value);
}

/** Returns an error message, or null if the store takes a value of this length. */
export function checkValueLength(bytes: number): string | null {
  return bytes > VALUE_BYTES_MAX
    ? `The value has ${counted(bytes, "byte")}, want at most ${VALUE_BYTES_MAX}`
    : null;
}

/** Absent or null means no expiry. If both fields are set the TTL wins, as with Cloudflare. */
function expiryIn(fields: Fields): { expires?: number; ttl?: number } {
  const ttl = secondsOf("expiration_ttl", fields["expiration_ttl"]);
  const expires = unixSecondsOf("expiration", fields["expiration"]);
  if (ttl !== null) return { ttl };
  return expires === null ? {} : { expires };
}

function contentType(value: unknown): { contentType?: string } {
  if (value === undefined || value === null) return {};
  if (typeof value !== "string" || value === "")
    throw new TypeError(`want content_type to be a string, not ${kindOf(value)}`);
  refuse(checkContentType(value));
  return { contentType: value };
}

function metadata(value: unknown): { metadata?: unknown } {
  if (value === undefined || value === null) return {};
  // Each level of nesting takes at least two bytes.
  refuse(isDeeper(value, METADATA_BYTES_MAX / 2) ? "The metadata is nested too deeply" : null);
  refuse(checkMetadataText(JSON.stringify(value)));
  return { metadata: value };
}
