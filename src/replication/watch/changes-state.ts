/** One slice of a source's scan for a state, without its settled dead rows (rule 29 of docs/internals/watch.md). */
import { compareBytes } from "../../core/base/bytes.ts";
import { orNull } from "../../core/base/or-null.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { PlacedRow, ScannedRow } from "../../storage/contract/record-store.ts";
import {
  type DeadRowDeps,
  isSkippable,
  noteRuns,
  readRows,
  runsAhead,
} from "../replica/dead-rows.ts";
import type { ScanRange } from "../replica/dead-runs.ts";
import type { StateTerms } from "./changes-message.ts";

export type StateRow = ScannedRow & { readonly body?: Uint8Array | undefined };

export type StateSlice =
  /** The range begins with a run that has rows which are not settled. Only those need be read. */
  | { readonly run: ScanRange }
  | {
      readonly rows: readonly StateRow[];
      /** With those that were left out. */
      readonly read: number;
      /** The last key that was read, if more may follow it. */
      readonly last: Uint8Array | null;
      /** Otherwise: where the next run begins, or null at the end of the range. */
      readonly next: Uint8Array | null;
    };

/** @param settled a sequence of this database, or 0. @throws SqliteError */
export function stateSlice(
  r: DeadRowDeps,
  range: ScanRange,
  { withValues, deadAtMs }: StateTerms,
  settled: number,
  limit: number,
): StateSlice {
  const { runs, open, isLast } = runsAhead(r, range, deadAtMs);
  const run = runs.find(({ sequence }) => settled === 0 || sequence > settled);
  if (run !== undefined) {
    const start = compareBytes(run.start, range.start) > 0 ? run.start : range.start;
    const end = range.end !== null && compareBytes(range.end, run.end) < 0 ? range.end : run.end;
    return { run: { ...range, start, end } };
  }
  if (open === null) return { rows: [], read: 0, last: null, next: null };
  const { rows } = readRows(r, open, limit, withValues);
  const last = rows[limit - 1]?.keyBytes ?? null;
  noteRuns(r, open, { rows, isFull: last !== null }, deadAtMs);
  // Also outside runs, which differ from source to source. A key that only some of them name costs a read.
  const named = rows.map(decoded).filter((row) => {
    if (row.state !== "record" || settled === 0 || row.sequence > settled) return true;
    return !isSkippable(r, range.namespace, row, deadAtMs);
  });
  return {
    rows: named,
    read: rows.length,
    // A damaged key may be out of order, and must not turn the scan back.
    last: last !== null && compareBytes(last, open.start) < 0 ? open.start : last,
    next: isLast ? null : open.end,
  };
}

function decoded(row: PlacedRow): StateRow {
  const { keyBytes, sequence } = row;
  const record = row.state === "record" ? orNull(() => decodeHead(row.head)) : null;
  if (row.state !== "record" || record === null) return { state: "unknown", keyBytes };
  const body = row.body?.length ? row.body : undefined;
  return { state: "record", keyBytes, record, head: row.head, sequence, body };
}
