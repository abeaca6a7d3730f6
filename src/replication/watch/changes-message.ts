/** The peer message `changes` (docs/internals/protocol/watch-messages.md): which keys have changed at one node. */
import { messageKind, type WireFields, type WireValue } from "../../cluster/peers/peer-channel.ts";
import { readArray, readBoolean, readBytes, readInt } from "../../cluster/peers/wire-read.ts";
import { bytesFromByteString, compareBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import {
  type ActorId,
  actorIdFromBytes,
  type NamespaceId,
  type NodeId,
  parseNamespaceId,
} from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { KeyRange } from "../../core/base/key-range.ts";
import {
  CHANGES_PAGE_ROWS_MAX,
  CHANGES_RANGES_MAX,
  CHANGES_WAIT_MAX_MS,
  DIGEST_INLINE_BYTES,
  MEMBERS_MAX,
} from "../../core/base/limits.ts";
import { withoutValues } from "../../core/records/record.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { RowName } from "../../storage/contract/record-store.ts";
import { badMessage, decodeKey, readHead } from "../messages/data-messages.ts";
import { decodeHeldRow, encodeHeldRow, type HeldRow } from "./confirm-message.ts";

export const CHANGES = messageKind(77, "changes", "nothing-stored");

/** A point in the history of one database. */
export interface SourcePosition {
  readonly database: ActorId;
  readonly sequence: number;
}

/** Wall times in whole ms, both inclusive. */
export interface ExpiryInterval {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface ChangesQuestion {
  readonly layoutVersion: number;
  /** One to CHANGES_RANGES_MAX, in any order. They may overlap. */
  readonly ranges: readonly KeyRange[];
  /** Null, or a position of another database, asks for every row. "now" is the source's present position. */
  readonly after: SourcePosition | "now" | null;
  /** The `last` of the previous page; null for the first page. */
  readonly afterKey: RowName | null;
  /** Also asks for the rows that expire in this time, and for `nextExpiryMs`. That always takes a scan. */
  readonly interval: ExpiryInterval | null;
  /** How long the source waits for a change if it has none. At most CHANGES_WAIT_MAX_MS. */
  readonly waitMs: number;
  /** Rows per page, at most CHANGES_PAGE_ROWS_MAX. */
  readonly limit: number;
}

export interface ChangedRow {
  readonly key: Key;
  /** The record without its values. Null if the row is unreadable. */
  readonly head: CausalRecord | null;
  /** Rule 20: what `confirm` would respond. Only an owner adds it, and only for a question that may wait. */
  readonly held?: HeldRow | undefined;
}

/** Its position is where the source stood before it read the first row. Only that of a first page may be kept. */
export interface ChangesPage extends SourcePosition {
  /** It lists from sequence 0. Its position then replaces the asker's, even a higher one of the same database. */
  readonly isWhole: boolean;
  /** The source may lack rows that it has acknowledged. */
  readonly isRebuilding: boolean;
  /** From the arrival of the question until the source took its position, rounded down. */
  readonly waitedMs: number;
  /** In the order of `compareNames`. */
  readonly rows: readonly ChangedRow[];
  /** Null if no page follows. Otherwise the page covers all keys up to this one, and may still have no rows. */
  readonly last: RowName | null;
  /** The first expiry after the interval among the keys that the page covers. Infinity for none or no interval. */
  readonly nextExpiryMs: number;
}

/** By namespace id, then bytewise. */
export function compareNames(a: RowName, b: RowName): number {
  return a.namespace - b.namespace || compareBytes(a.bytes, b.bytes);
}

const MAX = Number.MAX_SAFE_INTEGER;
/** As in a scan. A bound need not be a valid key. */
const BOUND_BYTES_MAX = 1024;
const SMALL_VALUES = { bodyBytesMax: DIGEST_INLINE_BYTES, known: null, sibling: null } as const;

export function encodeChanges(question: ChangesQuestion): WireFields {
  const { after, afterKey, interval } = question;
  return [
    question.layoutVersion,
    question.ranges.flatMap(({ namespace, start, end }) => [namespace, start, end]),
    after === null || after === "now" ? after : encodePosition(after),
    encodeName(afterKey),
    interval === null ? null : [wholeMs(interval.fromMs), wholeMs(interval.toMs)],
    Math.floor(question.waitMs),
    question.limit,
  ];
}

/** @throws PeerError refused `bad_message` */
export function decodeChanges(fields: WireFields): ChangesQuestion {
  const after = fields[2];
  const interval = fields[4] === null ? null : readArray(fields, 4, "interval", 2);
  return {
    layoutVersion: readInt(fields, 0, "layoutVersion", 1, MAX),
    ranges: readRanges(readArray(fields, 1, "ranges", 3 * CHANGES_RANGES_MAX)),
    after: after === null || after === "now" ? after : readPosition(fields, 2),
    afterKey: readName(fields, 3),
    interval: interval && {
      fromMs: readInt(interval, 0, "fromMs", 0, MAX),
      toMs: readInt(interval, 1, "toMs", 0, MAX),
    },
    waitMs: readInt(fields, 5, "waitMs", 0, CHANGES_WAIT_MAX_MS),
    limit: readInt(fields, 6, "limit", 1, CHANGES_PAGE_ROWS_MAX),
  };
}

export function encodeChangesPage(page: ChangesPage): WireFields {
  const flat: WireValue[] = [];
  for (const { key, head, held } of page.rows) {
    const row = held === undefined ? head && encodeHead(head) : encodeHeldRow(held, SMALL_VALUES);
    flat.push(key.namespace, key.text, row);
  }
  return [
    encodePosition(page),
    page.isWhole,
    page.isRebuilding,
    page.waitedMs,
    flat,
    encodeName(page.last),
    Number.isFinite(page.nextExpiryMs) ? page.nextExpiryMs : null,
  ];
}

/** @throws PeerError refused `bad_message` */
export function decodeChangesPage(
  hasher: Hasher,
  fields: WireFields,
  { limit, afterKey }: ChangesQuestion,
  source: NodeId,
): ChangesPage {
  const flat = readArray(fields, 4, "rows", 3 * limit);
  const rows: ChangedRow[] = [];
  for (let at = 0; at < flat.length; at += 3) rows.push(readRow(hasher, flat, at, source));
  const last = readName(fields, 5);
  // The asker would request the same page for ever.
  if (last !== null && afterKey !== null && compareNames(last, afterKey) <= 0) {
    throw badMessage("a page of changes that ends before it begins");
  }
  return {
    ...readPosition(fields, 0),
    isWhole: readBoolean(fields, 1, "isWhole"),
    isRebuilding: readBoolean(fields, 2, "isRebuilding"),
    waitedMs: readInt(fields, 3, "waitedMs", 0, MAX),
    rows,
    last,
    nextExpiryMs:
      fields[6] === null ? Number.POSITIVE_INFINITY : readInt(fields, 6, "nextExpiryMs", 0, MAX),
  };
}

function readRow(hasher: Hasher, flat: WireFields, at: number, node: NodeId): ChangedRow {
  const key = decodeKey(hasher, flat, at);
  const row = flat[at + 2];
  if (!Array.isArray(row)) return { key, head: row === null ? null : readHead(flat, at + 2) };
  const owners = readArray(row, 0, "generations", MEMBERS_MAX).length;
  const held = decodeHeldRow(hasher, row, { node, owners, known: null });
  if (held.record === null) throw badMessage("a changed row without a record");
  return { key, head: withoutValues(held.record), held };
}

function wholeMs(ms: number): number {
  return Math.min(MAX, Math.max(0, Math.floor(ms)));
}

function readRanges(flat: WireFields): KeyRange[] {
  if (flat.length === 0) throw badMessage("a question for changes without a range");
  const ranges: KeyRange[] = [];
  for (let at = 0; at < flat.length; at += 3) {
    ranges.push({
      namespace: readNamespace(flat, at),
      start: readBound(flat, at + 1),
      end: flat[at + 2] === null ? null : readBound(flat, at + 2),
    });
  }
  return ranges;
}

function encodePosition({ database, sequence }: SourcePosition): WireValue {
  return [bytesFromByteString(database), sequence];
}

function readPosition(fields: WireFields, at: number): SourcePosition {
  const pair = readArray(fields, at, "position", 2);
  const database = readBytes(pair, 0, "database", 16);
  if (database.length !== 16) throw badMessage("the id of a database");
  return { database: actorIdFromBytes(database), sequence: readInt(pair, 1, "sequence", 0, MAX) };
}

function encodeName(name: RowName | null): WireValue {
  return name === null ? null : [name.namespace, name.bytes];
}

function readName(fields: WireFields, at: number): RowName | null {
  if (fields[at] === null) return null;
  const pair = readArray(fields, at, "key", 2);
  return { namespace: readNamespace(pair, 0), bytes: readBound(pair, 1) };
}

function readNamespace(fields: WireFields, at: number): NamespaceId {
  return parseNamespaceId(readInt(fields, at, "namespace", 1, 0xffff_ffff));
}

/** A copy, because a long poll outlives the buffer of its request. */
function readBound(fields: WireFields, at: number): Uint8Array {
  return readBytes(fields, at, "bound", BOUND_BYTES_MAX).slice();
}
