/** The peer message `changes` (docs/internals/protocol/watch-messages.md): which keys have changed at one node. */
import type { WireFields, WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import { readArray, readBoolean, readInt } from "../../cluster/peers/wire/wire-read.ts";
import {
  boolean,
  bytes,
  checked,
  count,
  flat,
  int,
  list,
  mapped,
  nullable,
  optional,
  struct,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { compareBytes, isBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { type ActorId, type NodeId, parseNamespaceId } from "../../core/base/ids.ts";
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
import { actorId, badMessage, decodeKey, readHead } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { decodeHeldRow, encodeHeldRow, type HeldRow } from "./confirm-message.ts";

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

/** The terms of a question for every row, with which a state begins. Since cluster version 9. */
export interface StateTerms {
  /** Rule 30: rows come with their bodies, where those are small. */
  readonly withValues: boolean;
  /** Rule 29: rows up to this position are left out if they are dead at `deadAtMs`. */
  readonly settled: SourcePosition | null;
  readonly deadAtMs: number;
}

export interface ChangesQuestion {
  readonly layoutVersion: number;
  /** One to CHANGES_RANGES_MAX, in any order. They may overlap. */
  readonly ranges: readonly KeyRange[];
  /** Null, or a position of another database, asks for every row. "now" is the source's present position. */
  readonly after: SourcePosition | "now" | null;
  /** The `last` of the previous page; null for the first page. */
  readonly afterKey: RowName | null;
  /** Also asks for the rows that expire in this time, and for `nextExpiryMs`. */
  readonly interval: ExpiryInterval | null;
  /** How long the source waits for a change if it has none. At most CHANGES_WAIT_MAX_MS. */
  readonly waitMs: number;
  /** Rows per page, at most CHANGES_PAGE_ROWS_MAX. */
  readonly limit: number;
  /** Only without `after` and `interval`. */
  readonly state?: StateTerms | undefined;
}

export interface ChangedRow {
  readonly key: Key;
  /** The record without its values. Null if the row is unreadable. */
  readonly head: CausalRecord | null;
  /** Rule 20: what `confirm` would respond. Only an owner adds it, and only for a question that may wait. */
  readonly held?: HeldRow | undefined;
  /** Only in the page of a state. */
  readonly encoded?: EncodedRow | undefined;
}

/** A row as it is stored. The body is not verified, and missing unless it was asked for and is small. */
export interface EncodedRow {
  readonly head: Uint8Array;
  readonly body?: Uint8Array | undefined;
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
  /** No key that the page covers expires between the interval and this time. Infinity for none or no interval. */
  readonly nextExpiryMs: number;
  /**
   * Rule 30: the generation of each member of the question's layout, as in an ack. Only in the page of a state,
   * and only if all its rows count towards a quorum.
   */
  readonly generations?: readonly number[] | undefined;
}

/** By namespace id, then bytewise. */
export function compareNames(a: RowName, b: RowName): number {
  return a.namespace - b.namespace || compareBytes(a.bytes, b.bytes);
}

const MAX = Number.MAX_SAFE_INTEGER;
/** As in a scan. A bound need not be a valid key. */
const BOUND_BYTES_MAX = 1024;
const SMALL_VALUES = { bodyBytesMax: DIGEST_INLINE_BYTES, known: null, sibling: null } as const;

const namespaceId = mapped(int(1, 0xffff_ffff), parseNamespaceId, (id) => id);
const bound = bytes(BOUND_BYTES_MAX);
const rowName = nullable(struct<RowName>({ namespace: namespaceId, bytes: bound }, 2));
const position = struct<SourcePosition>({ database: actorId, sequence: count }, 2);
const generationList = optional(list(count, MEMBERS_MAX));
const wallMs = mapped(
  count,
  (ms) => ms,
  (ms) => Math.min(MAX, Math.max(0, Math.floor(ms))),
);

export const CHANGES_QUESTION = wireStruct<ChangesQuestion>({
  layoutVersion: int(1),
  ranges: checked(
    flat<KeyRange>(
      { namespace: namespaceId, start: bound, end: nullable(bound) },
      CHANGES_RANGES_MAX,
    ),
    (ranges) => ranges.length > 0,
    "at least one range",
  ),
  after: nullable({
    read: (fields, at, name) => (fields[at] === "now" ? "now" : position.read(fields, at, name)),
    write: (after: SourcePosition | "now") => (after === "now" ? after : position.write(after)),
  }),
  afterKey: rowName,
  interval: nullable(struct({ fromMs: wallMs, toMs: wallMs }, 2)),
  waitMs: mapped(int(0, CHANGES_WAIT_MAX_MS), (ms) => ms, Math.floor),
  limit: int(1, CHANGES_PAGE_ROWS_MAX),
  state: optional(
    struct<StateTerms>({ withValues: boolean, settled: nullable(position), deadAtMs: wallMs }),
  ),
});

export const CHANGES = dataMessage({
  id: 77,
  name: "changes",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  // This node also asks itself, without a message.
  layout: "in-handler",
  showsRows: true,
  request: CHANGES_QUESTION,
  response: {
    encode: encodeChangesPage,
    decode: (fields, question: ChangesQuestion, hasher, source) =>
      decodeChangesPage(hasher, fields, question, source),
  },
});

export function encodeChangesPage(page: ChangesPage): WireFields {
  const flat: WireValue[] = [];
  for (const { key, head, held, encoded } of page.rows) {
    const row = held
      ? encodeHeldRow(held, SMALL_VALUES)
      : head && (encoded?.head ?? encodeHead(head));
    flat.push(key.namespace, key.text, row);
  }
  const fields = [
    position.write(page),
    page.isWhole,
    page.isRebuilding,
    page.waitedMs,
    flat,
    rowName.write(page.last),
    Number.isFinite(page.nextExpiryMs) ? page.nextExpiryMs : null,
  ];
  if (page.generations === undefined) return fields;
  return [...fields, page.generations, page.rows.map(({ encoded }) => encoded?.body ?? null)];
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
  const generations = generationList.read(fields, 7, "generations");
  const bodies = generations === undefined ? [] : readArray(fields, 8, "bodies", limit);
  for (let at = 0; at < flat.length; at += 3) {
    const row = readRow(hasher, flat, at, source);
    const head = flat[at + 2];
    const body = bodies[at / 3] ?? null;
    if (body === null) rows.push(row);
    else if (!isBytes(head) || !isBytes(body)) throw badMessage("the body of a changed row");
    else rows.push({ key: row.key, head: row.head, encoded: { head, body } });
  }
  const last = rowName.read(fields, 5, "last");
  // The asker would request the same page for ever.
  if (last !== null && afterKey !== null && compareNames(last, afterKey) <= 0) {
    throw badMessage("a page of changes that ends before it begins");
  }
  return {
    ...position.read(fields, 0, "position"),
    isWhole: readBoolean(fields, 1, "isWhole"),
    isRebuilding: readBoolean(fields, 2, "isRebuilding"),
    waitedMs: readInt(fields, 3, "waitedMs", 0, MAX),
    rows,
    last,
    nextExpiryMs:
      fields[6] === null ? Number.POSITIVE_INFINITY : readInt(fields, 6, "nextExpiryMs", 0, MAX),
    ...(generations && { generations }),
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
