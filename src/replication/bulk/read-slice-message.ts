/** The reads of a slice in one message (docs/internals/protocol/data-messages.md). */
import type { WireFields, WireValue } from "../../cluster/peers/peer-channel.ts";
import { readArray, readBoolean, readBytesOrNull, readInt } from "../../cluster/peers/wire-read.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { type NamespaceId, type NodeId, parseNamespaceId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { SLICE_BYTES, SLICE_OPERATION_BYTES } from "../../core/base/limits.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { localRead, ownReadOr } from "../get/local-read.ts";
import {
  badMessage,
  decodeKey,
  decodeReadResponse,
  encodeReadResponse,
  IDENTITY_BYTES_MAX,
  identityOf,
} from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import { routeOf } from "../routing/route.ts";

export const READ_SLICE = dataMessage({
  id: 61,
  name: "readSlice",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  layout: "key-owners",
  // A database that may be a copy does not count, and so responds null for each key.
  showsRows: false,
  request: {
    encode: ({ layoutVersion, namespace, wantsValues, flat }: ReadSliceMessage) => [
      layoutVersion,
      namespace,
      wantsValues,
      flat,
    ],
    decode: decodeReadSlice,
  },
  response: {
    encode: encodeReadSliceResponse,
    decode: (
      fields,
      { reads }: { readonly reads: readonly Pick<SliceRead, "known">[] },
      hasher,
      from,
    ) => decodeReadSliceResponse(hasher, fields, from, reads),
  },
});

/** Keys in one message. */
export const READ_SLICE_KEYS_MAX = SLICE_BYTES / SLICE_OPERATION_BYTES;
/** Bytes of records in one response. The sender has only estimated them. */
const RESPONSE_BYTES_MAX = 2 * SLICE_BYTES;

export interface SliceRead {
  readonly key: Key;
  /** The sender's record. A peer with the same one says only that. */
  readonly known: CausalRecord | null;
}

export interface ReadSliceMessage {
  readonly layoutVersion: number;
  readonly namespace: NamespaceId;
  readonly wantsValues: boolean;
  /** Each key, followed by the identity of the sender's record or null. */
  readonly flat: WireFields;
}

/** The record of an owner that counts for a quorum; null if it has none; undefined if the key needs a single read. */
export type PlainRead = CausalRecord | null | undefined;

/** REQUIRES: all keys are in the namespace. */
export function encodeReadSlice(
  layoutVersion: number,
  namespace: NamespaceId,
  wantsValues: boolean,
  reads: readonly SliceRead[],
): WireFields {
  const flat: WireValue[] = [];
  for (const { key, known } of reads)
    flat.push(key.text, known === null ? null : identityOf(known));
  return READ_SLICE.request.encode({ layoutVersion, namespace, wantsValues, flat });
}

export function decodeReadSlice(fields: WireFields): ReadSliceMessage {
  return {
    layoutVersion: readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER),
    namespace: parseNamespaceId(readInt(fields, 1, "namespace", 1, 0xffff_ffff)),
    wantsValues: readBoolean(fields, 2, "wantsValues"),
    flat: readArray(fields, 3, "keys", 2 * READ_SLICE_KEYS_MAX),
  };
}

/** Plain means: durable, counting for the quorum, and at most one value, which is not large. REQUIRES: an owner. */
export function plainRead(r: LocalRead, key: Key): PlainRead {
  const response = ownReadOr(r, null, () => localRead(r, key));
  if (response === null || response instanceof Promise || !response.counts) return undefined;
  const { record } = response;
  return record !== null && (record.siblings.length > 1 || hasLargeValue(record))
    ? undefined
    : record;
}

/** REQUIRES: the message's layout version was admitted. */
export function handleReadSlice(
  r: LocalRead & Needs<"self">,
  { namespace, wantsValues, flat }: ReadSliceMessage,
): readonly PlainRead[] {
  const layout = r.membership.layout();
  const records: PlainRead[] = [];
  let bytes = 0;
  for (let at = 0; at < flat.length; at += 2) {
    const key = decodeKey(r.env.hasher, [namespace, flat[at] ?? null], 0);
    const isOwner =
      layout !== undefined && routeOf(layout, key)?.owners.all.includes(r.self) === true;
    const record = isOwner && bytes < RESPONSE_BYTES_MAX ? plainRead(r, key) : undefined;
    records.push(record);
    if (record === undefined) continue;
    r.counters.replicaReads++;
    if (wantsValues && record !== null) bytes += recordBytes(record);
  }
  return records;
}

/** For each key the response to a read, or null. @throws PeerError refused `bad_message` for a malformed identity */
function encodeReadSliceResponse(
  records: readonly PlainRead[],
  { wantsValues, flat }: ReadSliceMessage,
): WireFields {
  const bodyBytesMax = wantsValues ? Number.MAX_SAFE_INTEGER : 0;
  return records.map((record, at) => {
    const known = readBytesOrNull(flat, 2 * at + 1, "known", IDENTITY_BYTES_MAX);
    if (record === undefined) return null;
    return encodeReadResponse({ record, counts: true }, { bodyBytesMax, known, sibling: null });
  });
}

/** @throws PeerError refused `bad_message` */
export function decodeReadSliceResponse(
  hasher: Hasher,
  fields: WireFields,
  from: NodeId,
  reads: readonly Pick<SliceRead, "known">[],
): readonly PlainRead[] {
  if (fields.length !== reads.length) throw badMessage("the number of responses of a slice");
  return reads.map(({ known }, at) => {
    if (fields[at] === null) return undefined;
    const response = decodeReadResponse(hasher, readArray(fields, at, "read", 3), from, known);
    return response.counts ? response.record : undefined;
  });
}
