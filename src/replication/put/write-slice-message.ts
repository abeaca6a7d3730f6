/** The writes of several puts in one message, with one ack (docs/internals/protocol/data-messages.md). */
import type {
  MessageContext,
  WireFields,
  WireValue,
} from "../../cluster/peers/wire/peer-channel.ts";
import { readArray, readBytes, readInt } from "../../cluster/peers/wire/wire-read.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { type NamespaceId, type NodeId, parseNamespaceId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { HEAVY_RECORD_BYTES } from "../../core/base/limits.ts";
import { passingBytes } from "../../core/base/slab.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import { DiskFullError } from "../../env/disk.ts";
import {
  badMessage,
  decodeAck,
  decodeKeyText,
  decodeWireRecord,
  type OwnerCount,
} from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { notFormed, outdatedDatabase } from "../messages/refusals.ts";
import type { Needs, RecordMerge } from "../replica/context.ts";
import { addOwners, type Route } from "../routing/route.ts";

export const WRITE_SLICE_ROWS_MAX = 256;

export interface SliceRow {
  readonly key: Key;
  /** As in record-codec.ts. At the receiver they are views of the request. */
  readonly head: Uint8Array;
  readonly body: Uint8Array;
}

export interface WriteSliceMessage {
  readonly layoutVersion: number;
  readonly namespace: NamespaceId;
  readonly rows: readonly SliceRow[];
}

export interface SliceAck {
  /** As in the ack of a write, for the owners of all rows in the order of `addOwners`. */
  readonly generations: readonly number[];
  /** The positions of the rows that were not merged. All others are durable. */
  readonly skipped: readonly number[];
}

export const WRITE_SLICE = dataMessage({
  id: 86,
  name: "writeSlice",
  onDiskFull: "maybe-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  layout: "key-owners",
  showsRows: false,
  expires: true,
  operationsIn: (fields) => (fields[2] as WireFields).length / 3,
  request: { encode: encodeWriteSlice, decode: decodeWriteSlice },
  response: {
    encode: ({ generations, skipped }: SliceAck) => [generations, skipped],
    decode: (fields, { owners }: OwnerCount) => decodeSliceAck(fields, owners),
  },
  keysIn: ({ rows }) => rows.map(({ key }) => key),
  lateKeys: "left-out",
});

function encodeWriteSlice({ layoutVersion, namespace, rows }: WriteSliceMessage): WireFields {
  const flat: WireValue[] = [];
  for (const { key, head, body } of rows) flat.push(key.text, head, body);
  return [layoutVersion, namespace, flat];
}

function decodeWriteSlice(fields: WireFields, hasher: Hasher): WriteSliceMessage {
  const layoutVersion = readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER);
  const namespace = parseNamespaceId(readInt(fields, 1, "namespace", 1, 0xffff_ffff));
  const flat = readArray(fields, 2, "rows", 3 * WRITE_SLICE_ROWS_MAX);
  const rows: SliceRow[] = [];
  for (let at = 0; at < flat.length; at += 3) {
    rows.push({
      key: decodeKeyText(hasher, namespace, flat, at),
      head: readBytes(flat, at + 1, "head", HEAVY_RECORD_BYTES),
      body: readBytes(flat, at + 2, "body", HEAVY_RECORD_BYTES),
    });
  }
  return { layoutVersion, namespace, rows };
}

function decodeSliceAck(fields: WireFields, owners: number): SliceAck {
  const skipped = readArray(fields, 1, "skipped", WRITE_SLICE_ROWS_MAX);
  if (!skipped.every(Number.isSafeInteger)) throw badMessage("the skipped rows of an ack");
  return { generations: decodeAck(fields, owners), skipped: skipped as readonly number[] };
}

/** REQUIRES: the message's layout version was admitted. @throws PeerError, DiskFullError */
export function handleWriteSlice(
  r: RecordMerge & Needs<"actors" | "may">,
  guard: { owner(key: Key): Route },
  { rows }: WriteSliceMessage,
  { from, lateKeys }: Pick<MessageContext, "from" | "lateKeys">,
): Promise<WireFields> {
  const owners: NodeId[] = [];
  for (const { key } of rows) {
    const route = guard.owner(key);
    if (!r.may.acknowledge(route)) throw outdatedDatabase();
    addOwners(owners, route.owners.all);
  }
  if (r.membership.refusesWrites()) throw notFormed();
  const sequences: number[] = [];
  const skipped: number[] = [];
  rows.forEach((row, at) => {
    const sequence = lateKeys?.has(row.key.id) ? null : mergeRow(r, row, from);
    if (sequence === null) skipped.push(at);
    else sequences.push(sequence);
  });
  const ack = [owners.map((owner) => r.actors.generationOf(owner)), skipped];
  return r.store.whenAllDurable(sequences).then(() => ack);
}

/** Null if this row cannot be merged. The sender then writes it alone, which reports the reason. */
function mergeRow(r: RecordMerge, { key, head, body }: SliceRow, from: NodeId): number | null {
  try {
    const record = decodeWireRecord(r.env.hasher, head, body, from);
    if (hasLargeValue(record)) return null;
    r.counters.replicaWrites++;
    return r.replica.merge(key, record, passingBytes.copy(head)).sequence;
  } catch (error) {
    if (error instanceof DiskFullError) throw error;
    return null;
  }
}
