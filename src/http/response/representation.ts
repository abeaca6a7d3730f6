/** Renders one value as its bytes, several as multipart or JSON (api.md, "Siblings", "ETag", "Caching"). */
import { etagOfRevision } from "../../core/atomic/revision.ts";
import { byteString, isBytes, utf8Encode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { checkContentType, encodeMetadata } from "../../core/base/key-rules.ts";
import { orNull } from "../../core/base/or-null.ts";
import { Memo } from "../../core/collections/memo.ts";
import { parseJson } from "../../core/encoding/json-numbers.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { etagOfCounter } from "../../core/records/counter.ts";
import { etagOf, type RepresentationKind } from "../../core/records/etag.ts";
import type { Sibling } from "../../core/records/version.ts";
import { dotText } from "../../replication/get/explain.ts";
import type { ValueSource } from "../../service/service.ts";
import { DEFAULT_CONTENT_TYPE } from "../../service/writes.ts";
import { httpDate } from "../message/http-date.ts";
import type { Segment } from "../message/segments.ts";
import { base64Field } from "./value-source.ts";

/** Stored values are untrusted: a browser that displays one must not run anything in it. */
export const VALUE_CSP = "sandbox; default-src 'none'";

/** The header values of one sibling. Siblings are immutable, so these are computed once while it is cached. */
export interface SiblingHead {
  readonly etag: string;
  readonly contentType: string;
  /** In bytes. A proxy may drop Content-Length, and could then cut the body without a trace. */
  readonly size: string;
  readonly lastModified: string;
  /** Percent-encoded, null for none. */
  readonly metadata: string | null;
  /** Unix seconds, null for never. */
  readonly expires: string | null;
  /**
   * The response body; null when the value is large or was not fetched. A short ASCII value is a string, because
   * adapters send a string in one write with the headers. Node then encodes both as UTF-8, so the content type must be
   * ASCII too.
   */
  readonly body: string | Uint8Array | null;
}

const TEXT_BODY_BYTES_MAX = 1024;
const ASCII = /^[\t\x20-\x7e]*$/;

function bodyOf(sibling: Sibling): string | Uint8Array | null {
  const { contentType, value } = sibling;
  if (!isBytes(value)) return null;
  if (value.length > TEXT_BODY_BYTES_MAX || !ASCII.test(contentType)) return value;
  for (const byte of value) if (byte >= 0x80) return value;
  return byteString(value);
}

export class Representations {
  readonly #hasher: Hasher;
  readonly #heads = new Memo<Sibling, SiblingHead>();

  constructor(hasher: Hasher) {
    this.#hasher = hasher;
  }

  headOf(sibling: Sibling, kind?: NamespaceEntry["kind"]): SiblingHead {
    const known = this.#heads.get(sibling);
    if (known !== undefined) return known;
    const head = {
      etag: this.valueTagOf(sibling, kind),
      contentType: servedContentType(sibling.contentType),
      size: String(sibling.valueBytes),
      lastModified: httpDate(Math.floor(sibling.stamp / 1_000_000)),
      metadata: sibling.metadata === "" ? null : encodeMetadata(sibling.metadata),
      expires: sibling.expiresAtMs === 0 ? null : String(sibling.expiresAtMs / 1000),
      body: bodyOf(sibling),
    };
    this.#heads.set(sibling, head);
    return head;
  }

  /** The ETag of a key's only value. */
  valueTagOf(sibling: Sibling, kind: NamespaceEntry["kind"]): string {
    if (kind === undefined) return this.etagOf("value", [sibling]);
    if (kind === "atomic") return etagOfRevision(sibling.stamp);
    return etagOfCounter(sibling);
  }

  /** REQUIRES: at least one sibling. Must agree with replication/replica/precondition.ts. */
  etagOf(kind: RepresentationKind, siblings: readonly Sibling[]): string {
    const first = siblings[0];
    return etagOf(this.#hasher, {
      kind,
      dots: siblings.map((sibling) => sibling.dot),
      contentType: first?.contentType ?? "",
      expiresAtMs: first?.expiresAtMs ?? 0,
    });
  }

  /** RFC 2046: one part per sibling, with the headers that it would have as the only value. */
  multipart(
    boundary: string,
    siblings: readonly Sibling[],
    values: readonly ValueSource[],
  ): readonly Segment[] {
    const segments = siblings.flatMap((sibling, i): Segment[] => {
      const { valueBytes } = sibling;
      return [
        utf8Encode(`--${boundary}\r\n${this.#partHead(sibling, valueBytes)}\r\n`),
        { source: values[i] as ValueSource, start: 0, end: valueBytes, isBase64: false },
        CRLF,
      ];
    });
    return [...segments, utf8Encode(`--${boundary}--\r\n`)];
  }

  #partHead(sibling: Sibling, valueBytes: number): string {
    const head = this.headOf(sibling);
    let text = `Content-Type: ${head.contentType}\r\nContent-Length: ${valueBytes}\r\n`;
    text += `Last-Modified: ${head.lastModified}\r\nGyre-Dot: ${dotText(sibling.dot)}\r\n`;
    text += `Gyre-Stamp: ${sibling.stamp}\r\n`;
    if (head.metadata !== null) text += `Gyre-Metadata: ${head.metadata}\r\n`;
    if (head.expires !== null) text += `Gyre-Expires: ${head.expires}\r\n`;
    return text;
  }
}

const CRLF = utf8Encode("\r\n");

/** Encodes the fields whose form differs between response formats. */
export interface FieldWriter {
  readonly bytes: (source: ValueSource, bytes: number) => unknown;
  readonly integer: (value: number) => unknown;
  /** The fields for stored metadata, "" for none. */
  readonly metadata: (text: string) => Readonly<Record<string, unknown>>;
}

export const JSON_FIELDS: FieldWriter = {
  bytes: base64Field,
  integer: (value) => value,
  metadata: (text) => ({ metadata: metadataJson(text) }),
};

/** The JSON form of a sibling, which tools rely on (api.md). */
export function siblingJson(
  sibling: Sibling,
  value: ValueSource,
  writer = JSON_FIELDS,
): Record<string, unknown> {
  return {
    value: writer.bytes(value, sibling.valueBytes),
    contentType: servedContentType(sibling.contentType),
    ...writer.metadata(sibling.metadata),
    expires: sibling.expiresAtMs === 0 ? null : sibling.expiresAtMs / 1000,
    stamp: writer.integer(sibling.stamp),
    dot: dotText(sibling.dot),
  };
}

/** Null for no metadata, and for stored text that is not JSON. */
export function metadataJson(text: string): unknown {
  return text === "" ? null : orNull(() => parseJson(text, "notation"));
}

/** Replaces a stored type that is invalid in a header, which would make every get of the key fail. */
export function servedContentType(stored: string): string {
  return stored === "" || checkContentType(stored) !== null ? DEFAULT_CONTENT_TYPE : stored;
}

/** Caps max-age, so that no cache serves a value after it has expired on this node. */
export function cacheControl(
  maxAgeSeconds: number | null,
  expiresAtMs: number,
  nowForExpiryMs: () => number,
): string {
  if (maxAgeSeconds === null) return "private, no-cache";
  if (expiresAtMs === 0) return `max-age=${maxAgeSeconds}`;
  const leftSeconds = Math.max(0, Math.floor((expiresAtMs - nowForExpiryMs()) / 1000));
  return `max-age=${Math.min(maxAgeSeconds, leftSeconds)}`;
}

/** Nearly every response has the same counts as the previous one, and the fast path compares equal strings at once. */
let lastAcks = { primary: -1, fallback: -1, of: -1, text: "" };

export function acksText({ primary, fallback, of }: AckCounts): string {
  if (primary !== lastAcks.primary || fallback !== lastAcks.fallback || of !== lastAcks.of) {
    lastAcks = { primary, fallback, of, text: `primary=${primary} fallback=${fallback} of=${of}` };
  }
  return lastAcks.text;
}
