import { hex32 } from "../base/bytes.ts";
import type { Hasher } from "../base/hasher.ts";
import { ByteWriter } from "../encoding/byte-writer.ts";
import type { Dot } from "./version.ts";

/** The ways to represent a record in a response. Each has its own bytes, and so its own ETag. */
export type RepresentationKind = "value" | "multipart" | "json" | "none";

const KIND_CODES: Readonly<Record<RepresentationKind, number>> = {
  none: 0,
  value: 1,
  multipart: 2,
  json: 2,
};
/** The ETag of siblings as JSON is their multipart ETag plus this suffix, so that a condition can match either. */
const JSON_MARK = "-json";

/**
 * A strong, quoted ETag: a 128-bit hash of the representation's inputs. It excludes the context, which can change with
 * a repair or a new signing key while the body stays the same.
 */
export function etagOf(
  hasher: Hasher,
  representation: {
    readonly kind: RepresentationKind;
    /** The dots of the siblings in the response, in order. */
    readonly dots: readonly Dot[];
    readonly contentType: string;
    readonly expiresAtMs: number;
  },
): string {
  const writer = new ByteWriter(64 + representation.contentType.length);
  writer.u8(0);
  writer.u8(KIND_CODES[representation.kind]);
  writer.varint(representation.dots.length);
  for (const dot of representation.dots) {
    writer.byteString(dot.actor);
    writer.varint(dot.epoch);
    writer.varint(dot.counter);
  }
  writer.text(representation.contentType);
  writer.varint(representation.expiresAtMs);
  const framed = writer.finish();
  const first = hasher.hash64(framed);
  // Hash again with a different first byte, to get 128 bits from a 64-bit hash.
  framed[0] = 1;
  const second = hasher.hash64(framed);
  const tag = `"${hex32(first.hi)}${hex32(first.lo)}${hex32(second.hi)}${hex32(second.lo)}"`;
  return representation.kind === "json" ? jsonTagOf(tag) : tag;
}

/** Converts a multipart ETag to the ETag of the same siblings as JSON. */
export function jsonTagOf(multipartTag: string): string {
  return `${multipartTag.slice(0, -1)}${JSON_MARK}"`;
}
