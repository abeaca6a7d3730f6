import { type SqliteDatabase, SqliteError, type SqliteStatement } from "../../env/sqlite.ts";
import { PAGE_BYTES } from "./schema.ts";

/** Bytes of a row's small columns and its framing within a page. */
const ROW_OVERHEAD_BYTES = 64;
/** Log pages that make a checkpoint due: 8 MiB, which blocks all requests for some 50 ms. */
const DUE_PAGES = 2000;
/** On a slow disk checkpoints are put off until the log is this many times as large. */
const DEFERRED_TIMES = 8;
/** The usual checkpoint size, which takes some 4 ms. */
const FEW_PAGES = 128;
/** The usual size in the background, where only commits wait, and each checkpoint costs a replay and two wake-ups. */
const BACKGROUND_PAGES = 1000;
/** A small checkpoint also waits for this many commits: it takes three fsyncs, which dominate on a slow disk. */
const FEW_COMMITS = 16;

/** Estimates the size of the write-ahead log, and checkpoints it. */
export class LogPages {
  readonly #checkpoint: SqliteStatement;
  readonly #pageCount: SqliteStatement;
  readonly #duePages: number;
  readonly #fixedPages: number;
  /** The size of the database after the last checkpoint, or null if the next one must not be put off. */
  #checkpointedPages: number | null = null;
  #pages: number;
  #open = 0;
  #commits = 0;

  /**
   * `bytes` is the log's size, and `spaceBytes` the reserve, which must fit the database's growth in a checkpoint.
   * `fixedPages` is SqliteDiskOptions.checkpointPages.
   */
  constructor(
    database: SqliteDatabase,
    bytes: number,
    spaceBytes: number | undefined,
    fixedPages = Number.POSITIVE_INFINITY,
  ) {
    this.#fixedPages = fixedPages;
    this.#checkpoint = database.prepare("PRAGMA wal_checkpoint(PASSIVE)");
    this.#pageCount = database.prepare("PRAGMA page_count");
    this.#pages = Math.floor(bytes / PAGE_BYTES);
    const fitting = Math.floor((spaceBytes ?? Number.POSITIVE_INFINITY) / 2 / PAGE_BYTES);
    this.#duePages = Math.min(DUE_PAGES, fitting);
  }

  /** On a full disk (`isTight`), the log must stay within the space that it already occupies. */
  isDue(isTight: boolean, isInBackground = false): boolean {
    if (this.#pages >= this.#fixedPages) return true;
    const usualPages = isInBackground ? BACKGROUND_PAGES : FEW_PAGES;
    if (this.#pages >= usualPages && this.#commits >= FEW_COMMITS) return true;
    return this.#pages >= (isTight ? this.#duePages / 2 : this.#duePages);
  }

  /** The log is within its limit, and the reserve still fits what a checkpoint would add to the database. */
  mayGrow(): boolean {
    if (this.#pages >= this.#fixedPages) return false;
    if (this.#pages < this.#duePages) return true;
    if (this.#checkpointedPages === null) return false;
    if (this.#pages >= DEFERRED_TIMES * this.#duePages) return false;
    return this.#databasePages() - this.#checkpointedPages < this.#duePages;
  }

  get size(): number {
    return this.#pages / DUE_PAGES;
  }

  begin(): void {
    this.#open = 0;
  }

  /** Counts a write to `trees` B-trees, with a row of `bytes` bytes in one of them. */
  wrote(trees: number, bytes = 0): void {
    this.#open += trees + Math.floor((bytes + ROW_OVERHEAD_BYTES) / PAGE_BYTES);
  }

  committed(): void {
    this.#pages += this.#open + 1;
    this.#commits++;
  }

  released(pages: number): void {
    // Each page that is moved, and the one that points to it.
    this.#pages += 2 * pages;
  }

  /** The disk is full. Force a checkpoint, after which the log reuses its space. */
  rolledBack(): void {
    this.#pages = this.#duePages;
    this.#checkpointedPages = null;
  }

  /** Returns whether the whole log is in the database now. */
  checkpoint(): boolean {
    this.#pages = 0;
    this.#commits = 0;
    this.#checkpointedPages = null;
    try {
      const [frames] = this.#checkpoint.all();
      this.#checkpointedPages = this.#databasePages();
      return frames?.["busy"] === 0 && frames["log"] === frames["checkpointed"];
    } catch (error) {
      // The database cannot grow. The log keeps everything, and the next checkpoint tries again.
      if (!(error instanceof SqliteError && error.kind === "full")) throw error;
      return false;
    }
  }

  #databasePages(): number {
    return Number(this.#pageCount.get()?.["page_count"]);
  }
}
