/**
 * `unitRows` lists an owner's rows of some shards for a future owner during a rebalance. It returns record heads in
 * ring order and skips the parts of a shard whose Merkle sums match on both sides. Where the requester has no rows yet,
 * it adds the bodies. Other records are pulled by key.
 *
 *     unitRows   [version, keyId, [[policy, partition, after, sums] ..], [rowsMax, bytesMax, [wantsBodies ..]]]
 *                -> [[counts, next, [ns, key, head, ns, key, head, ..], [body ..]?] ..]   for the first shards
 */
import type { WireFields, WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import {
  asFields,
  badField,
  readArray,
  readBoolean,
  readBytes,
  readBytesOrNull,
  readInt,
  readString,
} from "../../cluster/peers/wire/wire-read.ts";
import type { PartitionId } from "../../core/base/ids.ts";
import { RING_POSITIONS } from "../../core/base/key.ts";
import {
  ANTI_ENTROPY_MESSAGE_BYTES,
  KEY_BYTES_MAX,
  PARTITIONS_MAX,
  SHARD_ROWS_PER_MESSAGE,
  SHARDS_PER_MESSAGE,
} from "../../core/base/limits.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { dataMessage } from "../messages/declaration.ts";

export const SHARD_ROWS = dataMessage({
  id: 37,
  name: "unitRows",
  onDiskFull: "nothing-stored",
  layout: "same-version",
  showsRows: true,
  request: { encode: encodeShardsRequest, decode: decodeShardsRequest },
  response: {
    encode: encodeShardPages,
    decode: (fields, { shards }: ShardsRequest) => decodeShardPages(fields, shards.length),
  },
});

const NAME_CHARS_MAX = 64;
/** No real namespace has this id. */
export const NAMESPACE_MAX = 0xffff_ffff;
/** Sums of all leaves of a shard: 1,024 of 8 bytes. */
const SUMS_BYTES_MAX = 8192;

export interface ShardsRequest {
  readonly layoutVersion: number;
  /** Identifies the secret that keys the sums. */
  readonly keyId: string;
  readonly shards: readonly ShardRequest[];
  /** The response ends when it has this many bodies, or bytes of rows. */
  readonly bodiesMax: number;
  readonly bytesMax: number;
}

export interface ShardRequest {
  readonly policy: string;
  readonly partition: PartitionId;
  /** The last row of the previous page, or null for the first page. */
  readonly after: PositionCursor | null;
  /** The requester's sums of equal parts of the shard, one per leaf or per group. Empty to request all rows. */
  readonly sums: Uint8Array;
  /** Asks for the bodies of the rows in parts whose sum is zero, or of all rows if there are no sums. */
  readonly wantsBodies: boolean;
}

export interface ShardRow {
  readonly namespace: number;
  readonly keyBytes: Uint8Array;
  /** Null if the row is unreadable or may lack acknowledged writes. The requester must ask another owner. */
  readonly head: Uint8Array | null;
  /** Null unless it was asked for, is readable, and has no large value. */
  readonly body: Uint8Array | null;
}

export interface ShardPage {
  /** False if this owner may lack rows of the shard, so that the page proves nothing. */
  readonly counts: boolean;
  /** Null after the last page. */
  readonly next: PositionCursor | null;
  readonly rows: readonly ShardRow[];
}

export function encodeShardsRequest(request: ShardsRequest): WireFields {
  const { layoutVersion, keyId, shards, bodiesMax, bytesMax } = request;
  const items = shards.map(
    (s): WireValue => [s.policy, s.partition, encodeCursor(s.after), s.sums],
  );
  return [layoutVersion, keyId, items, [bodiesMax, bytesMax, shards.map((s) => s.wantsBodies)]];
}

/** @throws BadMessageError */
function decodeShardsRequest(fields: WireFields): ShardsRequest {
  const bodies = asFields(fields[3], "bodies");
  const wanted = readArray(bodies, 2, "bodies.wanted", SHARDS_PER_MESSAGE);
  return {
    bodiesMax: readInt(bodies, 0, "bodies.rowsMax", 1, SHARD_ROWS_PER_MESSAGE),
    bytesMax: readInt(bodies, 1, "bodies.bytesMax", 1, ANTI_ENTROPY_MESSAGE_BYTES),
    layoutVersion: readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER),
    keyId: readString(fields, 1, "keyId", NAME_CHARS_MAX),
    shards: readArray(fields, 2, "units", SHARDS_PER_MESSAGE).map((item, i): ShardRequest => {
      const each = asFields(item, "unit", 4);
      return {
        policy: readString(each, 0, "unit.policy", NAME_CHARS_MAX),
        partition: readInt(each, 1, "unit.partition", 0, PARTITIONS_MAX - 1) as PartitionId,
        after: decodeCursor(each, 2),
        sums: readBytes(each, 3, "unit.sums", SUMS_BYTES_MAX),
        wantsBodies: wanted[i] === true,
      };
    }),
  };
}

function encodeShardPages(pages: readonly ShardPage[]): WireFields {
  return pages.map(({ counts, next, rows }): WireValue => {
    const flat = rows.flatMap(({ namespace, keyBytes, head }) => [namespace, keyBytes, head]);
    const page = [counts, encodeCursor(next), flat];
    return rows.some(({ body }) => body !== null) ? [...page, rows.map(({ body }) => body)] : page;
  });
}

/** `asked` is the number of shards requested. @throws BadMessageError */
export function decodeShardPages(fields: WireFields, asked: number): readonly ShardPage[] {
  const pages = asFields(fields, "units", asked).map((item): ShardPage => {
    const each = asFields(item, "unit", 4);
    const bodies = each[3] === undefined ? null : asFields(each[3], "bodies");
    const rows = decodeShardRows(readArray(each, 2, "rows", 3 * SHARD_ROWS_PER_MESSAGE), bodies);
    return { counts: readBoolean(each, 0, "counts"), next: decodeCursor(each, 1), rows };
  });
  if (pages.length === 0) throw badField("units", "at least one");
  return pages;
}

export function decodeShardRows(flat: WireFields, bodies: WireFields | null): readonly ShardRow[] {
  const rows: ShardRow[] = [];
  for (let at = 0; at < flat.length; at += 3) {
    const head = readBytesOrNull(flat, at + 2, "row.head", Number.MAX_SAFE_INTEGER);
    rows.push({
      namespace: readInt(flat, at, "row.namespace", 1, NAMESPACE_MAX),
      keyBytes: readBytes(flat, at + 1, "row.key", KEY_BYTES_MAX),
      head,
      body: bodies && readBytesOrNull(bodies, at / 3, "row.body", Number.MAX_SAFE_INTEGER),
    });
  }
  return rows;
}

function encodeCursor(cursor: PositionCursor | null): WireValue {
  return cursor === null ? null : [cursor.position, cursor.namespace, cursor.keyBytes];
}

function decodeCursor(fields: WireFields, index: number): PositionCursor | null {
  if (fields[index] === null) return null;
  const each = asFields(fields[index], "cursor", 3);
  return {
    position: readInt(each, 0, "cursor.place", 0, RING_POSITIONS - 1),
    namespace: readInt(each, 1, "cursor.namespace", 0, NAMESPACE_MAX),
    keyBytes: readBytes(each, 2, "cursor.key", KEY_BYTES_MAX),
  };
}
