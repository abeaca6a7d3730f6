/** Reads the rows between the known runs of dead rows, and finds new runs among them (docs/internals/dead-runs.md). */
import { awaitsBallot } from "../../core/atomic/columns.ts";
import { compareBytes, keyAfter } from "../../core/base/bytes.ts";
import { DEAD_RUN_EXPIRED_MIN_MS, SCAN_SLICE_ROWS } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { isPending } from "../../core/intents/pending-rows.ts";
import { dataOf, isAtomicRecord } from "../../core/records/atomic-columns.ts";
import { withoutReversed } from "../../core/records/counter.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PlacedRow, RecordStore } from "../../storage/contract/record-store.ts";
import type { Needs } from "./context.ts";
import type { Ahead, ScanRange } from "./dead-runs.ts";
import { keyOf } from "./rows.ts";

export type DeadRowDeps = Needs<"counters" | "deadRuns" | "env" | "may" | "rebuild" | "store">;

const NEVER = Number.POSITIVE_INFINITY;
/** A query costs about as much as reading this many rows. */
const QUERY_ROWS = 4;
/** A dead row with many siblings or much metadata counts as one more for each so many bytes. */
const ROW_BYTES = 1024;
/** The bytes of heads that a slice may read beyond its limit, estimated from the rows so far. */
const LOOK_AHEAD_BYTES = 1024 * 1024;

/** The time from which the record has no value, unless it is written again: 0 if it is deleted, Infinity for never. */
export function deadFromMs(record: CausalRecord): number {
  let fromMs = 0;
  for (const { deleted, expiresAtMs } of withoutReversed(dataOf(record))) {
    if (!deleted) fromMs = Math.max(fromMs, expiresAtMs === 0 ? NEVER : expiresAtMs);
  }
  return fromMs;
}

/** `DeadRuns.ahead`, without the rows that this node has found unreadable or is rebuilding. */
export function runsAhead(r: DeadRowDeps, range: ScanRange, atMs: number): Ahead {
  if (!r.may.countForAllRows) for (const { key } of r.rebuild.rows) r.deadRuns.exclude(key);
  return r.deadRuns.ahead(range, atMs);
}

export function mayCountForRow(
  r: Needs<"env" | "may">,
  namespace: number,
  key: Uint8Array,
): boolean {
  if (r.may.countForAllRows) return true;
  const named = keyOf(r, namespace, key);
  return named === null || r.may.countForRow(named);
}

export interface SliceRequest extends ScanRange {
  /** At most SCAN_SLICE_ROWS. */
  readonly limit: number;
  /** Runs of rows that are dead at this time are left out. Without it, none are. */
  readonly deadAtMs?: number | undefined;
  readonly withBodies?: boolean | undefined;
}

export interface Slice {
  readonly rows: readonly PlacedRow[];
  /** Dead rows were left out before the rows with these indexes. `rows.length` stands for after the last one. */
  readonly gaps: readonly number[];
  /** It must be durable before any of the rows leaves the node. */
  readonly sequence: number;
  /** Null after the end of the range. */
  readonly rest: ScanRange | null;
  /** What it has cost, in rows. */
  readonly work: number;
}

/** The next rows of the range, up to the next known run. There may be none although more follow. @throws SqliteError */
export function readSlice(r: DeadRowDeps, request: SliceRequest): Slice {
  const { namespace, start, end, reverse, limit, deadAtMs, withBodies } = request;
  if (deadAtMs === undefined) {
    const { rows, sequence } = readRows(r, { namespace, start, end, reverse }, limit, withBodies);
    const last = rows[limit - 1];
    const rest = last === undefined ? null : rangeAfter(request, last);
    return { rows, gaps: [], sequence, rest, work: rows.length + QUERY_ROWS };
  }
  const { runs, open, isLast } = runsAhead(r, request, deadAtMs);
  const gaps = new Set(runs.length > 0 ? [0] : []);
  if (open === null) return { rows: [], gaps: [...gaps], sequence: 0, rest: null, work: 0 };
  const found = readOpen(r, open, { ...request, deadAtMs });
  const isInRun = noteRuns(r, open, found, deadAtMs);
  const rows: PlacedRow[] = [];
  let passed = 0;
  for (; passed < found.rows.length && rows.length < limit; passed++) {
    if (isInRun[passed]) gaps.add(rows.length);
    else rows.push(found.rows[passed] as PlacedRow);
  }
  let rest: ScanRange | null = null;
  if (found.isFull || rows.length === limit) {
    rest = rangeAfter(request, found.rows[passed - 1] as PlacedRow);
  } else if (!isLast) {
    rest = reverse
      ? { namespace, start, end: open.start, reverse }
      : { namespace, start: open.end as Uint8Array, end, reverse };
  }
  const deadBytes = bytesOf(found.rows.filter((_, at) => isInRun[at]));
  const work = found.rows.length + Math.floor(deadBytes / ROW_BYTES) + QUERY_ROWS;
  return { rows, gaps: [...gaps], sequence: found.sequence, rest, work };
}

/** The first rows of a range, which it counts. @throws SqliteError */
export function readRows(
  r: Needs<"counters" | "store">,
  range: ScanRange,
  limit: number,
  withBodies?: boolean,
): ReturnType<RecordStore["scanHeads"]> {
  const found = r.store.scanHeads({ ...range, limit }, withBodies);
  r.counters.rangeRows += found.rows.length;
  return found;
}

function bytesOf(rows: readonly PlacedRow[]): number {
  return rows.reduce((sum, row) => sum + (row.state === "record" ? row.head.length : 0), 0);
}

function rangeAfter({ namespace, start, end, reverse }: ScanRange, last: PlacedRow): ScanRange {
  if (reverse) return { namespace, start, end: last.keyBytes, reverse };
  return { namespace, start: keyAfter(last.keyBytes), end, reverse };
}

/** The first rows of a range, in its direction. */
export interface FoundRows {
  readonly rows: readonly PlacedRow[];
  /** More may follow. */
  readonly isFull: boolean;
}

/** A few rows that end in a dead one cannot show a run. So it looks a little further, and then a whole slice. */
function readOpen(
  r: DeadRowDeps,
  open: ScanRange,
  { limit, deadAtMs, withBodies }: SliceRequest & { readonly deadAtMs: number },
): FoundRows & { readonly sequence: number } {
  const { rowsMin } = r.deadRuns;
  const isDead = (row: PlacedRow): boolean => skippableFromMs(r, row, deadAtMs) !== NEVER;
  for (let size = limit; ;) {
    const { rows, sequence } = readRows(r, open, size, withBodies);
    const isFull = rows.length === size;
    const isFirst = size === limit;
    if (!isFull || !rows.slice(isFirst ? -1 : -rowsMin).every(isDead)) {
      return { rows, sequence, isFull };
    }
    const fitting = Math.floor((LOOK_AHEAD_BYTES * size) / bytesOf(rows));
    const next = Math.min(SCAN_SLICE_ROWS, fitting, isFirst ? limit + rowsMin : fitting);
    if (next <= size) return { rows, sequence, isFull };
    size = next;
  }
}

/**
 * Adds the runs among the rows to the known ones, and returns for each row whether it is in one. REQUIRES: `open` is
 * part of what `runsAhead` has returned, and there was no `await` since.
 */
export function noteRuns(
  r: DeadRowDeps,
  open: ScanRange,
  { rows: found, isFull }: FoundRows,
  atMs: number,
): readonly boolean[] {
  const { deadRuns } = r;
  const { namespace, reverse } = open;
  const rows = reverse ? found.toReversed() : found;
  const isInRun = rows.map(() => false);
  // The bounds of `open` up to which the rows are complete, if a known run lies beyond.
  const touched = (bound: Uint8Array | null, isReached: boolean): Uint8Array | null =>
    isReached && bound !== null && deadRuns.touches(namespace, bound) ? bound : null;
  const low = touched(open.start, !(reverse && isFull));
  const high = touched(open.end, reverse || !isFull);
  if (rows.length === 0 && low !== null && high !== null) {
    deadRuns.add(namespace, { start: low, end: high, deadFromMs: 0, sequence: 0 }, 0);
  }
  const times: number[] = [];
  const timeOf = (at: number): number =>
    (times[at] ??= skippableFromMs(r, rows[at] as PlacedRow, atMs));
  for (const [from, to] of streaksOf(rows.length, deadRuns.rowsMin, (at) => timeOf(at) !== NEVER)) {
    const before = from === 0 ? low : null;
    const after = to === rows.length ? high : null;
    if (to - from < deadRuns.rowsMin && before === null && after === null) continue;
    const streak = rows.slice(from, to);
    const start = before ?? (streak[0] as PlacedRow).keyBytes;
    const end = after ?? keyAfter((streak.at(-1) as PlacedRow).keyBytes);
    if (!isWithin(open, start, end)) continue;
    const sequence = Math.max(...streak.map((row) => row.sequence));
    const run = { start, end, deadFromMs: Math.max(...times.slice(from, to)), sequence };
    deadRuns.add(namespace, run, streak.length);
    isInRun.fill(true, from, to);
  }
  return reverse ? isInRun.reverse() : isInRun;
}

/** A damaged page may return rows out of order. */
function isWithin(open: ScanRange, start: Uint8Array, end: Uint8Array): boolean {
  if (compareBytes(open.start, start) > 0 || compareBytes(start, end) >= 0) return false;
  return open.end === null || compareBytes(end, open.end) <= 0;
}

/**
 * The streaks of dead rows as [from, to), at least those of `step` rows and those at either end. It tests only every
 * `step`th of the other rows, because a test decodes the head.
 */
function* streaksOf(
  length: number,
  step: number,
  isDead: (at: number) => boolean,
): Generator<readonly [number, number]> {
  for (let at = 0; at < length; at = at >= length - 1 ? length : Math.min(at + step, length - 1)) {
    if (!isDead(at)) continue;
    let from = at;
    while (from > 0 && isDead(from - 1)) from--;
    while (at < length && isDead(at)) at++;
    yield [from, at];
  }
}

/** Whether a scan for `atMs` may leave out this row, if it is durable. */
export function isSkippable(
  r: DeadRowDeps,
  namespace: number,
  { keyBytes, record }: { readonly keyBytes: Uint8Array; readonly record: CausalRecord },
  atMs: number,
): boolean {
  return decidedFromMs(record) <= atMs && mayCountForRow(r, namespace, keyBytes);
}

/** Like `deadFromMs`, but never while a transaction or a round has yet to decide what the key holds. */
function decidedFromMs(record: CausalRecord): number {
  const isOpen = isAtomicRecord(record) && (isPending(record) || awaitsBallot(record));
  return isOpen ? NEVER : deadFromMs(record);
}

/** The row's `deadFromMs` if it may be part of a run, and otherwise Infinity. */
function skippableFromMs(r: DeadRowDeps, row: PlacedRow, atMs: number): number {
  if (row.state !== "record" || !r.store.isDurable(row.sequence)) return NEVER;
  const record = orNull(() => decodeHead(row.head));
  const fromMs = record === null ? NEVER : decidedFromMs(record);
  if (fromMs > 0 && fromMs > atMs - DEAD_RUN_EXPIRED_MIN_MS) return NEVER;
  return mayCountForRow(r, row.namespace, row.keyBytes) ? fromMs : NEVER;
}
