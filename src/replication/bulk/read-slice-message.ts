/** The reads of a slice in one message (docs/internals/protocol/data-messages.md). */
import { messageKind, type WireFields, type WireValue } from "../../cluster/peers/peer-channel.ts";
import { readArray, readBoolean, readBytes, readInt } from "../../cluster/peers/wire-read.ts";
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
import type { LocalRead, Needs } from "../replica/context.ts";
import { routeOf } from "../routing/route.ts";

export const READ_SLICE = messageKind(61, "readSlice", "nothing-stored");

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
  return [layoutVersion, namespace, wantsValues, flat];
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

/** For each key the response to a read, or null. REQUIRES: the message's layout version was admitted. */
export function handleReadSlice(
  r: LocalRead & Needs<"self">,
  { layoutVersion, namespace, wantsValues, flat }: ReadSliceMessage,
): WireFields {
  const layout = r.membership.layout();
  const bodyBytesMax = wantsValues ? Number.MAX_SAFE_INTEGER : 0;
  const responses: WireValue[] = [];
  let bytes = 0;
  for (let at = 0; at < flat.length; at += 2) {
    const key = decodeKey(r.env.hasher, [namespace, flat[at] ?? null], 0);
    const known =
      flat[at + 1] === null ? null : readBytes(flat, at + 1, "known", IDENTITY_BYTES_MAX);
    const isOwner =
      layout !== undefined && routeOf(layout, key)?.owners.all.includes(r.self) === true;
    const record = isOwner && bytes < RESPONSE_BYTES_MAX ? plainRead(r, key) : undefined;
    if (record === undefined) {
      responses.push(null);
      continue;
    }
    r.counters.replicaReads++;
    if (wantsValues && record !== null) bytes += recordBytes(record);
    const read = { layoutVersion, key, bodyBytesMax, known, sibling: null };
    responses.push(encodeReadResponse({ record, counts: true }, read));
  }
  return responses;
}

/** @throws PeerError refused `bad_message` */
export function decodeReadSliceResponse(
  hasher: Hasher,
  fields: WireFields,
  from: NodeId,
  reads: readonly SliceRead[],
): readonly PlainRead[] {
  if (fields.length !== reads.length) throw badMessage("the number of responses of a slice");
  return reads.map(({ known }, at) => {
    if (fields[at] === null) return undefined;
    const response = decodeReadResponse(hasher, readArray(fields, at, "read", 3), from, known);
    return response.counts ? response.record : undefined;
  });
}
