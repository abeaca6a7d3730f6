/** The reads of several gets in one message (docs/internals/protocol/data-messages.md). */
import type {
  MessageContext,
  WireFields,
  WireValue,
} from "../../cluster/peers/wire/peer-channel.ts";
import { readArray, readBytesOrNull, readInt } from "../../cluster/peers/wire/wire-read.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { type NamespaceId, type NodeId, parseNamespaceId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { DIGEST_INLINE_BYTES, SLICE_BYTES, SLICE_OPERATION_BYTES } from "../../core/base/limits.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import {
  badMessage,
  decodeKeyText,
  decodeReadResponse,
  encodeReadResponse,
  IDENTITY_BYTES_MAX,
  identityOf,
  type ReadResponse,
} from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import { isUnsynced } from "../replica/rows.ts";
import type { Route } from "../routing/route.ts";
import { localRead } from "./local-read.ts";

/** The third field of the request. Nobody uses its value, but 0.8.0 demands a boolean there. */
const UNUSED = true;

export const READ_SLICE = dataMessage({
  id: 61,
  name: "readSlice",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  isRead: () => true,
  layout: "key-owners",
  showsRows: true,
  // Digests include small values, which add up if the sender has no records to compare.
  asksForValues: (fields) =>
    (fields[4] as number) > DIGEST_INLINE_BYTES || (fields[3] as WireFields).includes(null),
  operationsIn: (fields) => (fields[3] as WireFields).length / 2,
  request: {
    encode: ({ layoutVersion, namespace, flat, bodyBytesMax }: ReadSliceMessage) => [
      layoutVersion,
      namespace,
      UNUSED,
      flat,
      bodyBytesMax,
    ],
    decode: decodeReadSlice,
  },
  response: {
    encode: (responses: SliceResponses, message) =>
      responses.map((response, at) => response && encodeAt(message, at, response)),
    decode: (
      fields,
      { reads }: { readonly reads: readonly Pick<SliceRead, "known">[] },
      hasher,
      from,
    ) => decodeReadSliceResponse(hasher, fields, from, reads),
  },
  keysIn: ({ namespace, flat }, hasher) =>
    Array.from({ length: flat.length / 2 }, (_, at) =>
      decodeKeyText(hasher, namespace, flat, 2 * at),
    ),
  lateKeys: "left-out",
});

/** Keys in one message. */
export const READ_SLICE_KEYS_MAX = SLICE_BYTES / SLICE_OPERATION_BYTES;
/** Bytes of values in one response. The sender can only estimate them. */
const RESPONSE_BYTES_MAX = 2 * SLICE_BYTES;

export interface SliceRead {
  readonly key: Key;
  /** The sender's record. A peer with the same one says only that. */
  readonly known: CausalRecord | null;
}

export interface ReadSliceMessage {
  readonly layoutVersion: number;
  readonly namespace: NamespaceId;
  /** Each key, followed by the identity of the sender's record or null. */
  readonly flat: WireFields;
  /** As in a read. */
  readonly bodyBytesMax: number;
}

/** For each key the response to a read, or null if it needs a message of its own. */
export type SliceResponses = readonly (ReadResponse | null)[];

/** The record of an owner that counts for a quorum; null if it has none; undefined if it is not plain. */
export type PlainRead = CausalRecord | null | undefined;

/** REQUIRES: all keys are in the namespace. */
export function encodeReadSlice(
  layoutVersion: number,
  namespace: NamespaceId,
  bodyBytesMax: number,
  reads: readonly SliceRead[],
): WireFields {
  const flat: WireValue[] = [];
  for (const { key, known } of reads)
    flat.push(key.text, known === null ? null : identityOf(known));
  return [layoutVersion, namespace, UNUSED, flat, bodyBytesMax];
}

export function decodeReadSlice(fields: WireFields): ReadSliceMessage {
  const { MAX_SAFE_INTEGER } = Number;
  return {
    layoutVersion: readInt(fields, 0, "layoutVersion", 1, MAX_SAFE_INTEGER),
    namespace: parseNamespaceId(readInt(fields, 1, "namespace", 1, 0xffff_ffff)),
    flat: readArray(fields, 3, "keys", 2 * READ_SLICE_KEYS_MAX),
    bodyBytesMax: readInt(fields, 4, "bodyBytesMax", 0, MAX_SAFE_INTEGER),
  };
}

/** At most one value, which is not large. */
export function isPlain(record: CausalRecord): boolean {
  return record.siblings.length <= 1 && !hasLargeValue(record);
}

/** This node's record, if it is plain and durable, and counts for the quorum. REQUIRES: an owner. */
export function plainRead(r: LocalRead, key: Key): PlainRead {
  const response = readOrNull(r, key, 0);
  if (response instanceof Promise) {
    // The read that follows waits for the same commit, and reports its failure.
    response.catch(() => undefined);
    return undefined;
  }
  if (response?.counts !== true) return undefined;
  return response.record === null || isPlain(response.record) ? response.record : undefined;
}

/** Null after a failure, which the single read that follows reports, or instead of a forbidden wait. */
function readOrNull(
  r: LocalRead,
  key: Key,
  keptMs: number,
  mayWait = true,
): ReturnType<typeof localRead> | null {
  try {
    return mayWait || !isUnsynced(r, key) ? localRead(r, key, keptMs) : null;
  } catch {
    return null;
  }
}

/** Shows only durable rows. REQUIRES: the message's layout version was admitted. @throws PeerError */
export function handleReadSlice(
  r: LocalRead & Needs<"self">,
  guard: { route(key: Key): Route },
  message: ReadSliceMessage,
  { timeoutMs, mustNotWait, lateKeys }: MessageContext,
): WireFields | Promise<WireFields> {
  const { namespace, flat, bodyBytesMax } = message;
  const encoded: WireValue[] = [];
  const pending: Promise<void>[] = [];
  let bytes = 0;
  const put = (at: number, response: ReadResponse | null): void => {
    if (response === null) return;
    const fields = encodeAt(message, at, response);
    bytes += (fields[2] as Uint8Array | undefined)?.length ?? 0;
    if (bytes > RESPONSE_BYTES_MAX) return;
    r.counters.replicaReads++;
    encoded[at] = fields;
  };
  for (let at = 0; 2 * at < flat.length; at++) {
    const key = decodeKeyText(r.env.hasher, namespace, flat, 2 * at);
    encoded.push(null);
    if (bytes > RESPONSE_BYTES_MAX || !guard.route(key).owners.all.includes(r.self)) continue;
    if (lateKeys?.has(key.id)) continue;
    const response = readOrNull(r, key, bodyBytesMax ? timeoutMs : 0, !mustNotWait);
    if (!(response instanceof Promise)) put(at, response);
    else pending.push(response.then((late) => put(at, late)).catch(() => undefined));
  }
  return pending.length === 0 ? encoded : Promise.all(pending).then(() => encoded);
}

/** @throws PeerError refused `bad_message` for a malformed identity */
function encodeAt(message: ReadSliceMessage, at: number, response: ReadResponse): WireFields {
  const known = readBytesOrNull(message.flat, 2 * at + 1, "known", IDENTITY_BYTES_MAX);
  return encodeReadResponse(response, { bodyBytesMax: message.bodyBytesMax, known, sibling: null });
}

/** @throws PeerError refused `bad_message` */
export function decodeReadSliceResponse(
  hasher: Hasher,
  fields: WireFields,
  from: NodeId,
  reads: readonly Pick<SliceRead, "known">[],
): SliceResponses {
  if (fields.length !== reads.length) throw badMessage("the number of responses of a slice");
  return reads.map(({ known }, at) =>
    fields[at] === null
      ? null
      : decodeReadResponse(hasher, readArray(fields, at, "read", 3), from, known),
  );
}
