/**
 * Reads this node's rows in key order for a full backup. Damage can hide rows from such a scan without an error, so the
 * node counts the rows of each pass, and compares the sum with its stored row count.
 */
import { keyAfter } from "../../core/base/bytes.ts";
import { RING_POSITIONS } from "../../core/base/key.ts";
import { BACKUP_NODE_ROWS_MIN } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { PlacedRow, ScanRequest } from "../../storage/contract/record-store.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import { shardsOf } from "../replica/shard-set.ts";
import { BEFORE_ALL, compareKeys, type RunRequest, type RunResponse } from "./backup-messages.ts";
import { type RowScan, readWindow, type WindowDeps } from "./read-window.ts";

/** Beyond this, the pass that was idle longest loses its count. */
const PASSES_MAX = 8;
const AFTER_ALL: PositionCursor = { ...BEFORE_ALL, namespace: Number.MAX_SAFE_INTEGER };

interface Pass {
  readonly id: number;
  /** The table has `rows` rows up to and including this key. Writes keep that true. */
  through: PositionCursor;
  rows: number;
  hasFailed: boolean;
  /** The first row of the last response. */
  first?: PositionCursor | undefined;
}

/** REQUIRES and @throws as `readWindow` */
export type RunReader = (layout: ActiveLayout, request: RunRequest) => Promise<RunResponse>;

export function runReader(r: WindowDeps, trees: Trees): RunReader {
  let passes: readonly Pass[] = [];
  return async (layout, request) => {
    const { owned, after, senders, pass: id } = request;
    if (passes.length === 0) followWrites(r, () => passes);
    const known = passes.find((pass) => pass.id === id);
    const pass = known ?? { id, through: BEFORE_ALL, rows: 0, hasFailed: false };
    passes = [pass, ...passes.filter((other) => other !== pass)].slice(0, PASSES_MAX);
    const isCounted = compareKeys(after, pass.through) <= 0;
    // While the pages hold only other members' keys, the same rows would be read for each of them.
    const isAhead = owned && pass.first !== undefined && compareKeys(after, pass.first) < 0;
    // Hints are read in ring order, so each page needs all of them.
    const ring = { ...request, after: BEFORE_ALL, to: RING_POSITIONS };
    const response = await readWindow(r, layout, ring, {
      after,
      rowsMax: r.runRows ?? (isAhead ? BACKUP_NODE_ROWS_MIN : request.rowsMax),
      isNeeded: () => owned || mayHoldOthers(r, trees, layout),
      rangeAfter,
      scan: (from, limit) => count(r, pass, from, scan(r, from, limit, senders[0] === r.self)),
    });
    if (owned) pass.first = response.rows[0];
    const rows = response.rows.filter((row) => compareKeys(row, after) > 0);
    const hasFailed = pass.hasFailed || response.hasMoreHints;
    const counted = isCounted ? Math.max(0, pass.rows) : null;
    return { ...response, rows, proof: { hasFailed, counted, stored: r.store.usage().rows } };
  };
}

function followWrites({ store }: WindowDeps, passes: () => readonly Pass[]): void {
  store.observeRows({
    changed: ({ namespace, bytes: keyBytes }, before, after) => {
      if ((before === null) === (after === null)) return;
      for (const pass of passes())
        if (compareKeys({ namespace, keyBytes }, pass.through) <= 0) pass.rows += after ? 1 : -1;
    },
    lost: () => {
      for (const pass of passes()) pass.hasFailed = true;
    },
  });
}

/** Whether this node may have rows of shards for which it is not read. */
function mayHoldOthers({ self }: WindowDeps, trees: Trees, layout: ActiveLayout): boolean {
  const others = [...shardsOf(layout)].filter((one) => !layout.owners(...one).reads.includes(self));
  return trees.coverAllRows ? others.some((one) => trees.rowsIn(...one) !== 0) : others.length > 0;
}

/** Includes deleted namespaces, as the stored count does. */
function scan({ store }: WindowDeps, at: PositionCursor, limit: number, sends: boolean): RowScan {
  const rows: PlacedRow[] = [];
  for (let from = at; ; ) {
    rows.push(...store.scanHeads({ ...rangeAfter(from), limit: limit - rows.length }, sends).rows);
    const namespace = rows.length < limit ? store.namespaceAfter(from.namespace) : null;
    if (namespace === null) return { rows, next: rows[limit - 1] ?? null };
    from = { ...BEFORE_ALL, namespace };
  }
}

/** A scan that begins beyond the counted rows adds none: this node has missed a page, or has restarted. */
function count({ store }: WindowDeps, pass: Pass, after: PositionCursor, found: RowScan): RowScan {
  const { rows, next } = found;
  pass.hasFailed ||= rows.some((row) => row.state !== "record" || compareKeys(row, after) <= 0);
  if (compareKeys(after, pass.through) > 0) return found;
  for (const row of rows)
    if (compareKeys(row, pass.through) > 0) [pass.through, pass.rows] = [row, pass.rows + 1];
  if (next === null) pass.through = AFTER_ALL;
  pass.hasFailed ||= next === null && pass.rows !== store.usage().rows;
  return found;
}

function rangeAfter({ namespace, keyBytes }: PositionCursor): Omit<ScanRequest, "limit"> {
  return { namespace, start: keyAfter(keyBytes), end: null, reverse: false };
}
