/** Reads this node's rows or hints in a window of the ring, for a cluster backup. */
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import type { NamespaceId, NodeId, PartitionId } from "../../core/base/ids.ts";
import { positionOf, RING_POSITIONS } from "../../core/base/key.ts";
import {
  BACKUP_PAGE_BYTES,
  BACKUP_SLICE_HINTS,
  READ_VALUE_KEPT_MAX_MS,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import { recordBytes, withoutValues } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { checkedLayout, type Guard } from "../messages/declaration.ts";
import type { Needs } from "../replica/context.ts";
import { hintTarget } from "../replica/hint-rows.ts";
import { committed, keyOf, noteUnreadable } from "../replica/rows.ts";
import {
  compareCursors,
  earlier,
  shardName,
  WINDOW,
  type WindowRequest,
  type WindowResponse,
  type WindowRow,
} from "./backup-messages.ts";

export type WindowDeps = Needs<"env" | "may" | "membership" | "rebuild" | "self" | "store"> &
  Needs<"scheduler" | "underWay">;

/** The next rows of one table. A row without `record` is not for this pass. */
interface Slice {
  readonly rows: readonly (PositionCursor & { readonly record?: CausalRecord | null })[];
  /** Where the next slice begins; null at the end of the window. */
  readonly next: PositionCursor | null;
  readonly isDamaged?: boolean;
}

interface TableRead {
  readonly end: PositionCursor | null;
  /** The share of the limits, from 0 to 1. */
  readonly used: number;
  readonly isDamaged: boolean;
}

export function windowHandlers(r: WindowDeps, guard: Guard): MessageHandlers {
  return [guard.serve(WINDOW, (request) => readWindow(r, checkedLayout(r), request))];
}

export function partitionAt({ partitions }: ActiveLayout, position: number): PartitionId {
  return Math.min(
    partitions - 1,
    Math.floor(position / (RING_POSITIONS / partitions)),
  ) as PartitionId;
}

/** REQUIRES: `may.showRows`. The caller checks afterwards that the layout is still the same. @throws SqliteError */
export async function readWindow(
  r: WindowDeps,
  layout: ActiveLayout,
  request: WindowRequest,
): Promise<WindowResponse> {
  // Both are checked first: a rebuild that ends during the scan does not make the earlier slices complete.
  const lacking = request.owned ? lackingShards(r, layout, request.after.position, request.to) : [];
  let rebuilding = isRebuilding(r);
  // Hints come before rows, because handoff may turn a hint into a row of this node.
  const hintTables = [...r.store.sideTableUsage().keys()].filter(
    (name) => hintTarget(name) !== null,
  );
  const ahead = r.store.readAhead.window();
  const tables = [
    ...(request.owned ? [] : hintTables).map(
      (name) => (after: PositionCursor) =>
        backupSlice(r, () => hintSlice(r, name, after, request.to)),
    ),
    async (after: PositionCursor, limit: number) => {
      await ahead.fill(
        { from: after.position, to: request.to, after, use: request.owned ? "read" : "head" },
        limit,
      );
      return backupSlice(r, (fitting) =>
        rowSlice(r, layout, request, after, ahead.take(Math.min(fitting, limit))),
      );
    },
  ];
  const rows: WindowRow[] = [];
  let end: PositionCursor | null = null;
  let used = 0;
  for (const table of tables) {
    const read = await readTable(table, request, request.bytesMax / tables.length, rows);
    end = earlier(end, read.end, compareCursors);
    used = Math.max(used, read.used);
    rebuilding ||= read.isDamaged;
  }
  rebuilding ||= isRebuilding(r);
  return { rows, end, usedPercent: Math.ceil(100 * used), rebuilding, lacking };
}

/** Reads durable rows when the scheduler allows it. */
export function backupSlice<T>(r: WindowDeps, read: (rows: number) => T): Promise<T> {
  return r.scheduler.run("backup", (rows) => committed(r, () => read(rows)));
}

export function isRebuilding({ may }: WindowDeps): boolean {
  return !may.countForScans || !may.showAsAll;
}

export function lackingShards(
  r: WindowDeps,
  layout: ActiveLayout,
  from: number,
  to: number,
): string[] {
  const lacking: string[] = [];
  for (const policy of Object.keys(layout.document.policies)) {
    for (let p = partitionAt(layout, from); p <= partitionAt(layout, to); p++) {
      const isRead = layout.owners(policy, p).reads.includes(r.self);
      if (isRead && !r.may.countForShard({ layout, policy, partition: p })) {
        lacking.push(shardName(policy, p));
      }
    }
  }
  return lacking;
}

/** Appends to `rows` until the window or a limit ends. */
async function readTable(
  sliceAfter: (after: PositionCursor, limit: number) => Promise<Slice>,
  { after, rowsMax }: WindowRequest,
  bytesMax: number,
  rows: WindowRow[],
): Promise<TableRead> {
  let count = 0;
  let bytes = 0;
  let isDamaged = false;
  for (let next = after; ; ) {
    const slice = await sliceAfter(next, rowsMax - count);
    isDamaged ||= slice.isDamaged === true;
    for (const { record, ...cursor } of slice.rows) {
      if (record !== undefined) rows.push({ ...cursor, record });
      bytes += record === undefined || record === null ? 0 : recordBytes(record);
      if (++count >= rowsMax || bytes >= bytesMax) return { end: cursor, used: 1, isDamaged };
    }
    if (slice.next === null) {
      return { end: null, used: Math.max(count / rowsMax, bytes / bytesMax), isDamaged };
    }
    next = slice.next;
  }
}

/** A corrupt hint cannot be assigned to a key, so the whole response counts as incomplete. */
function hintSlice(r: WindowDeps, name: string, after: PositionCursor, to: number): Slice {
  const { rows: found, next } = r.store.scanSideTable(name, after, BACKUP_SLICE_HINTS);
  const hints = found.filter((row) => row.state === "record");
  const rows = hints
    .filter(({ key }) => positionOf(key.hash) < to)
    .map(({ key: { hash, namespace, bytes }, record }) => ({
      position: positionOf(hash),
      namespace,
      keyBytes: bytes,
      record: toSend(r, record),
    }));
  const isDamaged = hints.length < found.length;
  return { rows, next: next !== null && next.position < to ? next : null, isDamaged };
}

function rowSlice(
  r: WindowDeps,
  layout: ActiveLayout,
  request: WindowRequest,
  after: PositionCursor,
  limit: number,
): Slice {
  const { to } = request;
  const scan = r.store.scanPositions({ from: after.position, to, after, limit });
  const rows: Slice["rows"][number][] = [];
  let bytes = 0;
  for (const row of scan.rows) {
    const { position, namespace, keyBytes } = row;
    const record = recordOf(r, layout, request, row);
    rows.push({ position, namespace, keyBytes, ...(record !== undefined && { record }) });
    bytes += record === undefined || record === null ? 0 : recordBytes(record);
    if (bytes >= request.bytesMax) return { rows, next: { position, namespace, keyBytes } };
  }
  return { rows, next: scan.next };
}

/** Null for a row of a deleted namespace. */
export function readOwnersOf(
  layout: ActiveLayout,
  { namespace, position }: Pick<PositionCursor, "namespace" | "position">,
): readonly NodeId[] | null {
  const policy = layout.namespaceById(namespace as NamespaceId)?.policy;
  return policy === undefined ? null : layout.owners(policy, partitionAt(layout, position)).reads;
}

/** Undefined for a row that is not for this pass, and null for one that is unreadable. */
function recordOf(
  r: WindowDeps,
  layout: ActiveLayout,
  { owned, senders }: WindowRequest,
  row: PlacedRow,
): CausalRecord | null | undefined {
  const reads = readOwnersOf(layout, row);
  if (reads === null || reads.includes(r.self) !== owned) return undefined;
  const sends = !owned || senders.find((node) => reads.includes(node as NodeId)) === r.self;
  if (row.state === "record" && !sends && r.may.countForAllRows) return decodeHead(row.head);
  const key = keyOf(r, row.namespace, row.keyBytes);
  if (key === null || !r.may.countForRow(key)) return null;
  const stored = r.store.peek(key);
  if (stored.state === "record") return toSend(r, stored.record);
  noteUnreadable(r, row);
  return null;
}

/** Keeps the record's large values for the reader. A record that might not fit a response is read separately. */
export function toSend(r: WindowDeps, record: CausalRecord): CausalRecord {
  if (recordBytes(record) - largeBytesOf(record) > BACKUP_PAGE_BYTES) return withoutValues(record);
  r.underWay.keep(record, r.env.clock.monotonicMs() + READ_VALUE_KEPT_MAX_MS);
  return record;
}
