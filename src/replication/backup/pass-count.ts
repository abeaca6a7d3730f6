/**
 * Damage can hide rows from a scan in key order without an error. So a node counts the rows of each backup's pass, and
 * compares the sum with its stored row count. Damage stays until it is repaired, so a range may be counted when it is
 * read or later, but never earlier.
 */
import { BACKUP_PAGE_ROWS } from "../../core/base/limits.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { BEFORE_ALL, compareKeys, type KeyName } from "./backup-messages.ts";
import type { RowScan } from "./read-window.ts";

/** With more entries, the open page is forgotten, and counted again when the next one is requested. */
const UNDO_MAX = 4 * BACKUP_PAGE_ROWS;
const AFTER_ALL: PositionCursor = { ...BEFORE_ALL, namespace: Number.MAX_SAFE_INTEGER };

/** One addition to the count. */
interface UndoEntry {
  readonly key: KeyName;
  /** Negative for a row that was removed. */
  readonly rows: number;
  /** The rows are somewhere after this key, up to `key`. Without it, the entry is about the row of `key` alone. */
  readonly spanAfter?: PositionCursor;
}

/**
 * The table has `rows` rows up to and including the key `through`. Scans move that key, and writes keep the sum true.
 *
 * A node does not know how much of its response the backup keeps. The page ends where the shortest response of any
 * member does, and the whole page may be requested again. What is read again must be counted again, since damage may
 * have hidden a row meanwhile. So everything that was added for keys of the *open page*, after `#pageStart`, is also in
 * an undo log, and the next request takes back what lies beyond its cursor. That includes writes. If a row that was
 * created in the open page stayed in the sum, the next scan would count it a second time, and the surplus would either
 * fail an intact table or make up for a hidden row.
 */
export class PassCount {
  #through = BEFORE_ALL;
  #rows = 0;
  #hasFailed = false;
  /** The count can go back to any key from this one on. To go back further, it starts again from nothing. */
  #pageStart = BEFORE_ALL;
  #undoLog: UndoEntry[] = [];

  get through(): PositionCursor {
    return this.#through;
  }

  get rows(): number {
    return this.#rows;
  }

  /** A row was damaged or out of order, or the sum was wrong at the end of the table. This is final. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  get isAtEnd(): boolean {
    return this.#through === AFTER_ALL;
  }

  fail(): void {
    this.#hasFailed = true;
  }

  /** A page begins after this key. If `through` is then lower, the caller must count the rows in between. */
  beginPage(after: PositionCursor): void {
    this.#rewind(after);
    this.#pageStart = this.#through;
    this.#undoLog = [];
  }

  /** Frees the undo log. */
  forgetOpenPage(): void {
    this.#rewind(this.#pageStart);
  }

  /** Counts a scan that began after this key. False if that is beyond `through`: the scan then adds nothing. */
  addScan(after: PositionCursor, scan: RowScan, storedRows: number): boolean {
    if (!this.#advance(after, scan, storedRows)) return false;
    for (const key of scan.rows) this.#undoLog.push({ key, rows: 1 });
    return true;
  }

  /** Like `addScan`, for rows that the backup leaves out. A page may skip any number, so they share one entry. */
  addSkipped(after: PositionCursor, scan: RowScan, storedRows: number): boolean {
    if (!this.#advance(after, scan, storedRows)) return false;
    const key = scan.rows.at(-1);
    if (key !== undefined) this.#undoLog.push({ key, rows: scan.rows.length, spanAfter: after });
    return true;
  }

  /** A write has added or removed this row. */
  changed(key: KeyName, rows: 1 | -1): void {
    // A later scan finds the table as it is then.
    if (isAfter(key, this.#through)) return;
    this.#rows += rows;
    if (isAfter(key, this.#pageStart)) this.#undoLog.push({ key, rows });
    if (this.#undoLog.length > UNDO_MAX) this.forgetOpenPage();
  }

  #advance(after: PositionCursor, { rows, next }: RowScan, storedRows: number): boolean {
    if (rows.some((row) => row.state !== "record" || !isAfter(row, after))) this.fail();
    this.#rewind(after);
    if (isAfter(after, this.#through)) return false;
    this.#rows += rows.length;
    this.#through = next ?? AFTER_ALL;
    if (next === null && this.#rows !== storedRows) this.fail();
    return true;
  }

  /** Takes back all that was counted after this key, and more if the log cannot stop there. */
  #rewind(to: PositionCursor): void {
    if (!isAfter(this.#through, to)) return;
    if (isAfter(this.#pageStart, to)) {
      this.#startAgain();
      return;
    }
    // A span is taken back whole. Spans are in key order, and do not overlap.
    const span = this.#undoLog.find(({ key, spanAfter }) => spanAfter && isAfter(key, to));
    const target = span?.spanAfter && isAfter(to, span.spanAfter) ? span.spanAfter : to;
    const kept: UndoEntry[] = [];
    for (const entry of this.#undoLog) {
      if (isAfter(entry.key, target)) this.#rows -= entry.rows;
      else kept.push(entry);
    }
    this.#undoLog = kept;
    this.#through = target;
  }

  #startAgain(): void {
    this.#through = BEFORE_ALL;
    this.#rows = 0;
    this.#pageStart = BEFORE_ALL;
    this.#undoLog = [];
  }
}

function isAfter(key: KeyName, other: KeyName): boolean {
  return compareKeys(key, other) > 0;
}
