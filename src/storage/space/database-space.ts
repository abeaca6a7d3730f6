/** Manages the database's disk space: releases free pages, and on a full disk lets only deletes grow the file. */
import { type SqliteDatabase, SqliteError, type SqliteStatement } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { PAGE_BYTES } from "../tables/schema.ts";
import type { DatabaseRenewal } from "./database-renewal.ts";
import type { Reserve } from "./reserve.ts";

/** SQLite's default page limit. */
const PAGES_MAX = 4_294_967_294;
/** Pages that a full database may add for a delete. Deleting a key that it does not hold writes a new row. */
const DELETE_PAGES = 64;
/** Fewer free pages are not worth releasing: new rows will reuse them. */
const FREE_PAGES_MIN = 1024;
/** Releasing starts when 1/FREE_PARTS of the file is free, and stops at a quarter of that. */
const FREE_PARTS = 8;
/** SQLite searches the free list for each page that it releases. A step may search this many entries: some 3 ms. */
const SEARCHED_PAGES = 2 ** 21;
/** A longer free list (512 MiB) is dropped by a renewal, once it has hardly grown for SETTLE_MS. */
const LONG_LIST_PAGES = 2 ** 17;
const SETTLE_MS = 60_000;
/** Pages that were released and then needed again stay until they are unused for longer than a weekly cycle. */
const KEEP_HOURS = 8 * 24;
/** With a smaller share of the disk free, space matters more than latency. `GyreDiskFull` fires there too. */
const NEARLY_FULL = 0.05;

export class DatabaseSpace {
  /** The disk was found full, and has not had more free space than the reserve since. */
  isTight = false;
  /** SQLite's pointer map is corrupt. `tidy` then copies the database, which rebuilds the map. */
  isPointerMapDamaged = false;
  readonly #database: SqliteDatabase;
  readonly #reserve: Reserve | undefined;
  readonly renewal: DatabaseRenewal | undefined;
  readonly #free: SqliteStatement;
  readonly #pages: SqliteStatement;
  readonly #autoVacuum: SqliteStatement;
  #isReleasing = false;
  #hasWarned = false;
  /** In pages: the file's last and greatest size, and what it took back after shrinking. */
  readonly #churn = { last: 0, peak: 0, kept: 0 };
  /** The most pages in use in each of the last KEEP_HOURS. */
  readonly #usedByHour = new Map<number, number>();
  /** The length of the free list when it last grew. */
  #grown = { free: Number.POSITIVE_INFINITY, atMs: Number.NEGATIVE_INFINITY };

  constructor(
    database: SqliteDatabase,
    reserve: Reserve | undefined,
    renewal: DatabaseRenewal | undefined,
  ) {
    this.#database = database;
    this.#reserve = reserve;
    this.renewal = renewal;
    this.#free = database.prepare("PRAGMA freelist_count");
    this.#pages = database.prepare("PRAGMA page_count");
    this.#autoVacuum = database.prepare("PRAGMA auto_vacuum");
  }

  /** From now on only deletes may grow the database; other writes must use free pages. REQUIRES no open transaction. */
  foundFull(): void {
    if (this.#reserve === undefined) return;
    this.isTight = true;
    this.limit(false);
  }

  /** Limits the growth of the next transaction. REQUIRES: `isTight`, and no open transaction. */
  limit(isForDelete: boolean): void {
    const pages = isForDelete ? numberIn(this.#pages) + DELETE_PAGES : 1;
    // SQLite raises a limit that is too low to the current page count.
    this.#database.exec(`PRAGMA max_page_count=${pages}`);
  }

  close(): void {
    this.#database.close();
    this.renewal?.closed();
  }

  /** Releases the reserve. */
  makeSpace(): void {
    this.#reserve?.giveUp();
  }

  /** Releases up to `pages` free pages and regrows the reserve. True if more is left. REQUIRES no open transaction. */
  tidy(pages: number): boolean {
    const released = this.#releasePages(pages);
    if (this.#reserve === undefined) return released;
    const { isWhole } = this.#reserve;
    if (!isWhole && !this.#reserve.grow()) return released;
    if (isWhole && this.isTight && this.#reserve.hasSpaceBeside()) {
      this.isTight = false;
      this.#database.exec(`PRAGMA max_page_count=${PAGES_MAX}`);
    }
    return released || !isWhole;
  }

  /** Returns false if there is too little to release. */
  #releasePages(pages: number): boolean {
    const free = numberIn(this.#free);
    const all = numberIn(this.#pages);
    // Finish a renewal even if the free pages are reused meanwhile: it tracks every change until it ends.
    if (this.renewal?.isUnderWay === true) return this.#renew(pages, all - free);
    if (this.isPointerMapDamaged && this.#renew(pages, all - free)) return true;
    const { clock, freeSpace, logger } = this.renewal?.parts ?? {};
    const nowMs = clock?.monotonicMs() ?? 0;
    const kept = this.#observe(free, all, nowMs);
    const { bytes = 0, freeBytes = 0 } = freeSpace?.() ?? {};
    const isUrgent = this.isTight || freeBytes < NEARLY_FULL * bytes;
    const weighted = (this.#isReleasing ? 4 : 1) * (isUrgent ? free : free - kept);
    this.#isReleasing = weighted >= FREE_PAGES_MIN && weighted * FREE_PARTS >= all;
    this.#hasWarned &&= free > LONG_LIST_PAGES;
    if (!this.#isReleasing) return false;
    // Files of 0.1.0 have no pointer map, without which no page can be moved.
    if (numberIn(this.#autoVacuum) === 0) return this.#renew(pages, all - free);
    if (free <= LONG_LIST_PAGES)
      return this.#shrink(Math.min(pages, Math.floor(SEARCHED_PAGES / free)), all - free);
    this.#isReleasing = isUrgent;
    if (!isUrgent && nowMs < this.#grown.atMs + SETTLE_MS) return false;
    if (this.#renew(pages, all - free)) return true;
    if (isUrgent) return this.#shrink(1, all - free);
    if (!this.#hasWarned) logger?.warn("free-pages-kept", { bytes: free * PAGE_BYTES });
    this.#hasWarned = true;
    return false;
  }

  /** Follows the sizes of the file and its free list. Returns how many free pages will probably be needed again. */
  #observe(free: number, all: number, nowMs: number): number {
    if (free > 1.01 * this.#grown.free) this.#grown = { free, atMs: nowMs };
    this.#grown.free = Math.min(this.#grown.free, free);
    const churn = this.#churn;
    const regrown = Math.min(all, churn.peak) - churn.last;
    churn.kept = regrown < 0 ? Math.min(churn.kept, free) : churn.kept + regrown;
    [churn.last, churn.peak] = [all, Math.max(all, churn.peak)];
    const [used, hour] = [this.#usedByHour, Math.floor(nowMs / 3_600_000)];
    // A file grows only when all its pages are in use.
    used.set(hour, Math.max(used.get(hour) ?? 0, regrown > 0 ? all : all - free));
    for (const past of used.keys()) if (past < hour - KEEP_HOURS) used.delete(past);
    return Math.min(churn.kept, Math.max(...used.values()) - (all - free));
  }

  #shrink(pages: number, usedPages: number): boolean {
    try {
      this.#database.exec(`PRAGMA incremental_vacuum(${pages})`);
      return true;
    } catch (error) {
      // "full" means that the log has no space for the moved pages.
      if (error instanceof SqliteError && error.kind === "full") return false;
      if (!isDamage(error)) throw error;
      this.isPointerMapDamaged = true;
      return this.#renew(pages, usedPages);
    }
  }

  #renew(pages: number, usedPages: number): boolean {
    const onRenewed = (): void => {
      this.isPointerMapDamaged = false;
    };
    return this.renewal?.step(pages, usedPages, onRenewed) ?? false;
  }
}

function numberIn(pragma: SqliteStatement): number {
  return Number(Object.values(pragma.get() ?? {})[0] ?? 0);
}
