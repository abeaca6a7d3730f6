/** Knows which B-trees an operation on rows uses, and reads their pages from the database file. It ignores the log. */
import { LRUCache } from "lru-cache";
import { keyAfter } from "../../core/base/bytes.ts";
import { Semaphore } from "../../core/collections/semaphore.ts";
import type { Clock } from "../../env/clock.ts";
import type { DiskPages, PositionCursor, ReadAheadMode, RowRange, RowUse } from "../../env/disk.ts";
import type { PageFile } from "../../env/files.ts";
import type { SqliteDatabase, SqliteStatement } from "../../env/sqlite.ts";
import { PAGE_BYTES } from "../tables/schema.ts";
import { type BTreePage, type Column, columnsOf } from "./b-tree-page.ts";
import { PageReader, type PageSource } from "./page-reader.ts";
import { ReadTimes } from "./read-times.ts";

/** A quarter of SQLite's cache. */
const RECENT_PAGES = 2_048;
/** Checkpoints change pages, and dropping a table moves roots. So both are forgotten this often. */
const FORGET_MS = 4_000;
const VISITS_PER_SEARCH = 1_024;
const VISITS_PER_SCANNED_ROW = 4;
const LOOKUPS_AT_ONCE = 16;
/** Of one key, which has a hint for each absent owner. */
const SIDE_ROWS_MAX = 8;

/** Where the file's header says how many bytes of each page are reserved. */
const RESERVED_BYTES_AT = 20;

const ROOTS = `SELECT name, rootpage FROM main.sqlite_schema
  WHERE name IN ('record', 'record_place', 'large_body', 'aside')`;
type Roots = Readonly<Record<"record" | "record_place" | "large_body" | "aside", number>>;

export interface PagesOptions {
  readonly clock: Clock;
  readonly mode: ReadAheadMode;
  /** Opens the database file. Without it, reads are only timed. */
  readonly open: (() => PageFile) | undefined;
}

export class SqlitePages implements DiskPages {
  readonly times: ReadTimes;
  pagesRead = 0;
  reads = 0;
  readMs = 0;
  readonly #options: PagesOptions;
  readonly #rootRows: SqliteStatement;
  readonly #isInTransaction: () => boolean;
  #recent: LRUCache<number, BTreePage> | null = null;
  #file: PageFile | null = null;
  /** Of the open file. Null until its header has been read. */
  #usableBytes: number | null = null;
  #roots: Roots | null = null;
  #forgetAtMs = 0;

  constructor(database: SqliteDatabase, options: PagesOptions, isInTransaction: () => boolean) {
    this.#isInTransaction = isInTransaction;
    this.#options = options;
    this.#rootRows = database.prepare(ROOTS);
    this.times = new ReadTimes(options.clock, options.open === undefined ? "never" : options.mode);
  }

  /** Closing the file drops SQLite's lock, so this is the only time for it. After a renewal the new file is opened. */
  connectionClosed(): void {
    this.#file?.close();
    this.#file = null;
    this.#usableBytes = null;
    this.#roots = null;
  }

  async readRow(
    { position, namespace, keyBytes }: PositionCursor,
    use: RowUse,
    isBackground: boolean,
  ): Promise<void> {
    const roots = this.#currentRoots();
    const reader = new PageReader(await this.#source(isBackground), VISITS_PER_SEARCH);
    const key = [namespace, keyBytes];
    if (use === "side-row") {
      const end = [namespace, keyAfter(keyBytes)];
      await reader.scan(roots.aside, { start: key, end, reverse: false }, SIDE_ROWS_MAX);
      return;
    }
    const row = await reader.find(roots.record, key);
    if (use === "head") return;
    if (row.entry !== null) {
      const [, , , sequence, , body] = columnsOf(row.entry, 6);
      if ((body as Uint8Array).length === 0)
        await reader.find(roots.large_body, [sequence as number]);
    }
    // Only inserts and deletes change the index.
    if (use !== (row.entry === null ? "write" : "remove")) return;
    const place = reader.find(roots.record_place, [position, namespace, keyBytes]);
    await Promise.all([
      reader.siblings(row, use === "write"),
      place.then((found) => reader.siblings(found, use === "write")),
    ]);
  }

  async readRange(range: RowRange, limit: number, isBackground: boolean): Promise<void> {
    const roots = this.#currentRoots();
    const visits = VISITS_PER_SEARCH + VISITS_PER_SCANNED_ROW * limit;
    const reader = new PageReader(await this.#source(isBackground), visits);
    if ("namespace" in range) {
      const { namespace, reverse } = range;
      const end = range.end === null ? [namespace + 1] : [namespace, range.end];
      await reader.scan(roots.record, { start: [namespace, range.start], end, reverse }, limit);
      return;
    }
    const { from, to, after, use } = range;
    const start =
      after === null || after.position < from
        ? [from]
        : [after.position, after.namespace, after.keyBytes];
    const span = { start, end: [to], reverse: false };
    const entries = await reader.scan(roots.record_place, span, limit + 1);
    // A scan that reaches its end also checks the row after it.
    if (entries.length <= limit) {
      const rest = { start: [to], end: null, reverse: false };
      entries.push(...(await reader.scan(roots.record_place, rest, 1)));
    }
    const lookups = new Semaphore(LOOKUPS_AT_ONCE);
    const lookUp = ([position, namespace, keyBytes]: Column[]): Promise<void> =>
      this.readRow({ position, namespace, keyBytes } as PositionCursor, use, isBackground);
    await Promise.allSettled(
      entries.map((entry) => lookups.take(() => lookUp(columnsOf(entry, 3)))),
    );
  }

  /** @throws once the database is closed, so that its file is not opened again. */
  #currentRoots(): Roots {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#roots !== null && nowMs < this.#forgetAtMs) return this.#roots;
    // If the statement failed, SQLite could roll the transaction back, and its owner would not learn of that.
    if (this.#isInTransaction()) {
      if (this.#roots === null) throw new Error("Cannot read the root pages during a transaction");
      return this.#roots;
    }
    const rows = this.#rootRows.all();
    this.#roots = Object.fromEntries(rows.map(({ name, rootpage }) => [name, rootpage])) as Roots;
    this.#recent = null;
    this.#forgetAtMs = nowMs + FORGET_MS;
    return this.#roots;
  }

  async #source(isBackground: boolean): Promise<PageSource> {
    const { clock, open } = this.#options;
    this.#file ??= (open as () => PageFile)();
    this.#recent ??= new LRUCache({ max: RECENT_PAGES });
    const file = this.#file;
    const recent = this.#recent;
    const usableBytes =
      this.#usableBytes ??
      PAGE_BYTES - ((await file.read(RESERVED_BYTES_AT, 1, isBackground))[0] ?? 0);
    if (file === this.#file) this.#usableBytes = usableBytes;
    const read = async (page: number, count: number): Promise<Uint8Array> => {
      const at = (page - 1) * PAGE_BYTES;
      const beganMs = clock.monotonicMs();
      if (this.times.isProbeDue) this.times.noteProbe(file.timeRead(at));
      const bytes = await file.read(at, count * PAGE_BYTES, isBackground);
      this.pagesRead += count;
      this.reads++;
      this.readMs += clock.monotonicMs() - beganMs;
      return bytes;
    };
    return { usableBytes, read, recent };
  }
}
