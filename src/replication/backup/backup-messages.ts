/** The peer message that reads a window of the ring for a cluster backup (docs/internals/protocol/data-messages.md). */
import type { WireFields, WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import {
  asFields,
  readArray,
  readBoolean,
  readBytes,
  readBytesOrNull,
  readInt,
} from "../../cluster/peers/wire/wire-read.ts";
import {
  boolean,
  int,
  list,
  text,
  type WireField,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { compareBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { RING_POSITIONS } from "../../core/base/key.ts";
import { BACKUP_PAGE_BYTES, BACKUP_PAGE_ROWS, MEMBERS_MAX } from "../../core/base/limits.ts";
import { encodeBody, encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { lacksValue } from "../get/fetch-values.ts";
import { decodeWireRecord, readHead } from "../messages/data-messages.ts";
import { type DataMessage, dataMessage } from "../messages/declaration.ts";

/** Corruption can make a key longer than any valid one. */
export const ROW_KEY_BYTES_MAX = 4096;
const ANY_LENGTH = Number.MAX_SAFE_INTEGER;

export interface WindowRequest {
  readonly layoutVersion: number;
  /** True: the rows of shards that the node is read for. False: its hints, and all its other rows. */
  readonly owned: boolean;
  /** Exclusive. */
  readonly after: PositionCursor;
  /** A ring position, exclusive. */
  readonly to: number;
  readonly rowsMax: number;
  readonly bytesMax: number;
  /** Of a shard's owners, only the first in this list sends values. */
  readonly senders: readonly string[];
}

/** `record` is null if the row is unreadable. */
export interface WindowRow extends PositionCursor {
  readonly record: CausalRecord | null;
}

/** What a node says about how far its response can be trusted. */
export interface Completeness {
  /** The node may have lost rows or hints that it had acknowledged. */
  readonly rebuilding: boolean;
  /** Shards of the request, as `shardName`, for which the node is read but does not count. */
  readonly lacking: readonly string[];
}

export interface WindowResponse extends Completeness {
  /** A key may appear several times, and some rows may lie after `end`. */
  readonly rows: readonly WindowRow[];
  /** The response is complete up to and including this row. Null if it covers the whole window. */
  readonly end: PositionCursor | null;
  /** How much of its limits the response has used, in percent. */
  readonly usedPercent: number;
}

export function shardName(policy: string, partition: number): string {
  return `${partition}/${policy}`;
}

/** Ring order. */
export function compareCursors(a: PositionCursor, b: PositionCursor): number {
  return (
    a.position - b.position || a.namespace - b.namespace || compareBytes(a.keyBytes, b.keyBytes)
  );
}

/** The earlier of two ends, where null is the end of the window. */
export function earlier<T>(a: T | null, b: T | null, order: (a: T, b: T) => number): T | null {
  return a === null || (b !== null && order(b, a) < 0) ? b : a;
}

function cursorFields({ position, namespace, keyBytes }: PositionCursor): WireValue[] {
  return [position, namespace, keyBytes];
}

function readCursor(fields: WireFields): PositionCursor {
  return {
    position: readInt(fields, 0, "position", 0, RING_POSITIONS),
    namespace: readInt(fields, 1, "namespace", 0, Number.MAX_SAFE_INTEGER),
    keyBytes: readBytes(fields, 2, "key", ROW_KEY_BYTES_MAX).slice(),
  };
}

const cursor: WireField<PositionCursor> = {
  read: (fields, index, name) => readCursor(asFields(fields[index], name)),
  write: cursorFields,
};

export const WINDOW_REQUEST = wireStruct<WindowRequest>({
  layoutVersion: int(1),
  owned: boolean,
  after: cursor,
  to: int(0, RING_POSITIONS),
  rowsMax: int(1, BACKUP_PAGE_ROWS),
  bytesMax: int(1, BACKUP_PAGE_BYTES),
  senders: list(text(128), MEMBERS_MAX),
});

export const WINDOW_RESPONSE: DataMessage<unknown, WindowResponse>["response"] = {
  encode: encodeWindowResponse,
  decode: (fields, _, hasher, from) => decodeWindowResponse(hasher, fields, from),
};

export const shardNames = list(text(128), ANY_LENGTH);

export const WINDOW = dataMessage({
  id: 56,
  name: "window",
  onDiskFull: "nothing-stored",
  layout: "same-version",
  showsRows: true,
  recheck: true,
  request: WINDOW_REQUEST,
  response: WINDOW_RESPONSE,
});

function encodeWindowResponse(response: WindowResponse): WireFields {
  const { end, usedPercent, rebuilding, lacking } = response;
  const rows = response.rows.map((row) => {
    const { record } = row;
    const body = record === null || record.siblings.some(lacksValue) ? null : encodeBody(record);
    return [...cursorFields(row), record === null ? null : encodeHead(record), body];
  });
  return [rows, end === null ? null : cursorFields(end), usedPercent, rebuilding, lacking];
}

/** @throws PeerError refused `bad_message` */
function decodeWindowResponse(hasher: Hasher, fields: WireFields, from: NodeId): WindowResponse {
  const rows = readArray(fields, 0, "rows", ANY_LENGTH).map((value): WindowRow => {
    const row = asFields(value, "row");
    const head = readBytesOrNull(row, 3, "head", ANY_LENGTH);
    const body = readBytesOrNull(row, 4, "body", ANY_LENGTH);
    if (head === null) return { ...readCursor(row), record: null };
    const record = body === null ? readHead(row, 3) : decodeWireRecord(hasher, head, body, from);
    return { ...readCursor(row), record };
  });
  return {
    rows,
    end: fields[1] === null ? null : cursor.read(fields, 1, "end"),
    usedPercent: readInt(fields, 2, "usedPercent", 0, 100),
    rebuilding: readBoolean(fields, 3, "rebuilding"),
    lacking: shardNames.read(fields, 4, "lacking"),
  };
}
