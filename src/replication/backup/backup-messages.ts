/** The peer messages that read the rows of a full backup (docs/internals/protocol/data-messages.md). */
import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import {
  asFields,
  readArray,
  readBoolean,
  readBytesOrNull,
  readInt,
} from "../../cluster/peers/wire/wire-read.ts";
import {
  boolean,
  bytes,
  count,
  int,
  list,
  nullable,
  optional,
  struct,
  text,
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
import { type StartEpochs, startEpochs } from "./new-rows.ts";

/** Corruption can make a key longer than any valid one. */
export const ROW_KEY_BYTES_MAX = 4096;
const ANY_LENGTH = Number.MAX_SAFE_INTEGER;
/** In ring order and in key order, since namespace ids begin at 1. */
export const BEFORE_ALL: PositionCursor = { position: 0, namespace: 0, keyBytes: new Uint8Array() };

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
  /** Rows and hints that are new by these epochs are left out. */
  readonly start?: StartEpochs | undefined;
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

/** `after` is in key order. All requests of one backup have the same `pass`. */
export type RunRequest = Omit<WindowRequest, "to"> & { readonly pass: number };

export interface RunResponse extends WindowResponse {
  /** `counted`: the rows of the pass so far, or null if the node cannot vouch for its earlier pages. */
  readonly proof: Readonly<{ hasFailed: boolean; counted: number | null; stored: number }>;
}

export function shardName(policy: string, partition: number): string {
  return `${partition}/${policy}`;
}

export type KeyName = Pick<PositionCursor, "namespace" | "keyBytes">;

/** Key order. */
export function compareKeys(a: KeyName, b: KeyName): number {
  return a.namespace - b.namespace || compareBytes(a.keyBytes, b.keyBytes);
}

/** Ring order. */
export function compareCursors(a: PositionCursor, b: PositionCursor): number {
  return a.position - b.position || compareKeys(a, b);
}

/** The earlier of two ends, where null is the end of the window. */
export function earlier<T>(a: T | null, b: T | null, order: (a: T, b: T) => number): T | null {
  return a === null || (b !== null && order(b, a) < 0) ? b : a;
}

const cursor = struct<PositionCursor>({
  position: int(0, RING_POSITIONS),
  namespace: count,
  keyBytes: bytes(ROW_KEY_BYTES_MAX),
});

const START = { layoutVersion: int(1), owned: boolean, after: cursor };
const LIMITS = {
  rowsMax: int(1, BACKUP_PAGE_ROWS),
  bytesMax: int(1, BACKUP_PAGE_BYTES),
  senders: list(text(128), MEMBERS_MAX),
  start: optional(startEpochs),
};
const to = int(0, RING_POSITIONS);
export const WINDOW_REQUEST = wireStruct<WindowRequest>({ ...START, to, ...LIMITS });

export const WINDOW_RESPONSE: DataMessage<unknown, WindowResponse>["response"] = {
  encode: encodeWindowResponse,
  decode: (fields, _, hasher, from) => decodeWindowResponse(hasher, fields, from),
};

export const shardNames = list(text(128), ANY_LENGTH);

/** All members read their part of a page under one layout. */
export const PAGE_CHECKS = {
  onDiskFull: "nothing-stored",
  layout: "same-version",
  showsRows: true,
  recheck: true,
} as const;

export const WINDOW = dataMessage({
  id: 56,
  name: "window",
  ...PAGE_CHECKS,
  request: WINDOW_REQUEST,
  response: WINDOW_RESPONSE,
});

const proof = struct({ hasFailed: boolean, counted: nullable(count), stored: count });

export const BACKUP_RUN = dataMessage({
  id: 98,
  name: "backupRun",
  ...PAGE_CHECKS,
  request: wireStruct<RunRequest>({ ...START, pass: count, ...LIMITS }),
  response: {
    encode: (run: RunResponse) => [...encodeWindowResponse(run), proof.write(run.proof)],
    decode: (fields, _, hasher, from): RunResponse => ({
      ...decodeWindowResponse(hasher, fields, from),
      proof: proof.read(fields, 5, "proof"),
    }),
  },
});

function encodeWindowResponse(response: WindowResponse): WireFields {
  const { end, usedPercent, rebuilding, lacking } = response;
  const rows = response.rows.map((row) => {
    const { record } = row;
    const body = record === null || record.siblings.some(lacksValue) ? null : encodeBody(record);
    return [row.position, row.namespace, row.keyBytes, record && encodeHead(record), body];
  });
  return [rows, end && cursor.write(end), usedPercent, rebuilding, lacking];
}

/** @throws PeerError refused `bad_message` */
function decodeWindowResponse(hasher: Hasher, fields: WireFields, from: NodeId): WindowResponse {
  const rows = readArray(fields, 0, "rows", ANY_LENGTH).map((value, at, all): WindowRow => {
    const row = asFields(value, "row");
    const head = readBytesOrNull(row, 3, "head", ANY_LENGTH);
    const body = readBytesOrNull(row, 4, "body", ANY_LENGTH);
    const { position, namespace, keyBytes } = cursor.read(all, at, "row");
    if (head === null) return { position, namespace, keyBytes, record: null };
    const record = body === null ? readHead(row, 3) : decodeWireRecord(hasher, head, body, from);
    return { position, namespace, keyBytes, record };
  });
  return {
    rows,
    end: fields[1] === null ? null : cursor.read(fields, 1, "end"),
    usedPercent: readInt(fields, 2, "usedPercent", 0, 100),
    rebuilding: readBoolean(fields, 3, "rebuilding"),
    lacking: shardNames.read(fields, 4, "lacking"),
  };
}
