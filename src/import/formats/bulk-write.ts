/** Serializes items for an export, in either format of bulk-item.ts. */
import type { ListedKey } from "../../client/contract/types.ts";
import { fromBase64 } from "../../client/contract/wire.ts";
import { base64Encode, concatBytes } from "../../core/base/bytes.ts";
import { PIECE_BYTES } from "../../core/base/limits.ts";
import { textOrUndefined } from "../../program/text/output.ts";
import type { BulkFormat } from "./bulk-item.ts";

export interface ExportedValue {
  /** Base64, or the bytes of a large value in parts. */
  readonly value: string | readonly Uint8Array[];
  readonly contentType?: string;
  readonly metadata?: unknown;
  /** Unix seconds. */
  readonly expires?: number;
}

/** The store's default, which an export omits. */
export const DEFAULT_CONTENT_TYPE = "application/octet-stream";

export function opening(format: BulkFormat): string {
  return format === "wrangler" ? "[" : "";
}

export function closing(format: BulkFormat): string {
  return format === "wrangler" ? "\n]\n" : "";
}

/** One item with its separator. A value that comes in parts is yielded in pieces. */
export function formatItem(
  format: BulkFormat,
  key: ListedKey,
  { value, ...about }: ExportedValue,
  isFirst: boolean,
): Iterable<string> {
  const [before, after] = format === "ndjson" ? ["", "\n"] : [isFirst ? "\n" : ",\n", ""];
  const line = (fields: object): string => `${before}${JSON.stringify(fields)}${after}`;
  if (typeof value === "string") {
    const text = textOrUndefined(fromBase64(value));
    return [line(fieldsOf(format, key, about, text ?? value, text !== undefined))];
  }
  // Serialize with an empty value, which follows the key, and splice the real one in.
  const isText = areText(value);
  const whole = line(fieldsOf(format, key, about, "", isText));
  const at = whole.indexOf('""', `${before}{"key":${JSON.stringify(key.name)}`.length) + 1;
  return inPieces(whole.slice(0, at), isText ? escaped(value) : base64Of(value), whole.slice(at));
}

function fieldsOf(
  format: BulkFormat,
  key: ListedKey,
  value: Omit<ExportedValue, "value">,
  content: string,
  isText: boolean,
): object {
  if (format === "ndjson") {
    return {
      key: key.name,
      ...(isText ? { value: content } : { value_b64: content }),
      ...common(value, value.expires),
      ...(value.contentType === undefined || value.contentType === DEFAULT_CONTENT_TYPE
        ? {}
        : { content_type: value.contentType }),
    };
  }
  return {
    key: key.name,
    value: content,
    ...(isText ? {} : { base64: true }),
    // Cloudflare accepts only whole seconds. Expiring late is safer than expiring early.
    ...common(value, value.expires === undefined ? undefined : Math.ceil(value.expires)),
  };
}

function* inPieces(
  before: string,
  pieces: Iterable<string>,
  after: string,
): Generator<string, void, void> {
  yield before;
  yield* pieces;
  yield after;
}

function areText(parts: readonly Uint8Array[]): boolean {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  try {
    for (const part of parts) decoder.decode(part, { stream: true });
    decoder.decode();
    return true;
  } catch {
    return false;
  }
}

/** Yields the text JSON-escaped, without the quotes. */
function* escaped(parts: readonly Uint8Array[]): Generator<string, void, void> {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  for (const piece of piecesOf(parts)) {
    yield JSON.stringify(decoder.decode(piece, { stream: true })).slice(1, -1);
  }
}

function* base64Of(parts: readonly Uint8Array[]): Generator<string, void, void> {
  let rest: Uint8Array = new Uint8Array(0);
  for (const piece of piecesOf(parts)) {
    const bytes = rest.length === 0 ? piece : concatBytes(rest, piece);
    const whole = bytes.length - (bytes.length % 3);
    yield base64Encode(bytes.subarray(0, whole));
    rest = bytes.subarray(whole);
  }
  yield base64Encode(rest);
}

/** Keeps pieces small, because escaping can grow them sixfold. */
function* piecesOf(parts: readonly Uint8Array[]): Generator<Uint8Array, void, void> {
  for (const part of parts) {
    for (let at = 0; at < part.length; at += PIECE_BYTES) yield part.subarray(at, at + PIECE_BYTES);
  }
}

function common(
  value: Omit<ExportedValue, "value">,
  expiration: number | undefined,
): { expiration?: number; metadata?: unknown } {
  return {
    ...(expiration === undefined ? {} : { expiration }),
    ...(value.metadata === undefined || value.metadata === null
      ? {}
      : { metadata: value.metadata }),
  };
}
