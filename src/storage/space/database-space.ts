/**
 * Manages the database's disk space: releases free pages, and on a full disk lets only deletes grow the file.
 * space-action.ts decides when and how pages are released. This file reads the sizes for it, and acts.
 */
import { type SqliteDatabase, SqliteError, type SqliteStatement } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { PAGE_BYTES } from "../tables/schema.ts";
import type { DatabaseRenewal } from "./database-renewal.ts";
import type { Reserve } from "./reserve.ts";
import { LONG_LIST_PAGES, mustCopy, nextSpaceAction, type SpaceReading } from "./space-action.ts";
import { SpaceHistory } from "./space-history.ts";

/** SQLite's default page limit. */
const PAGES_MAX = 4_294_967_294;
/** Pages that a full database may add for a delete. Deleting a key that it does not hold writes a new row. */
const DELETE_PAGES = 64;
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
  readonly #history = new SpaceHistory();
  #isReleasing = false;
  /** `free-pages-kept` was logged, and the free list has been long ever since. */
  #hasWarned = false;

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
    const hasMoreToRelease = this.#releasePages(pages, this.#read());
    const hasReserveGrown = this.#restoreReserve();
    return hasMoreToRelease || hasReserveGrown;
  }

  /** Regrows the reserve by a slice, and returns true if it did. Once it is whole, free space ends `isTight`. */
  #restoreReserve(): boolean {
    if (this.#reserve === undefined) return false;
    if (!this.#reserve.isWhole) return this.#reserve.grow();
    if (this.isTight && this.#reserve.hasSpaceBeside()) {
      this.isTight = false;
      this.#database.exec(`PRAGMA max_page_count=${PAGES_MAX}`);
    }
    return false;
  }

  #read(): SpaceReading {
    const disk = this.renewal?.parts.freeSpace();
    const isNearlyFull = disk !== undefined && disk.freeBytes < NEARLY_FULL * disk.bytes;
    return {
      freePages: numberIn(this.#free),
      filePages: numberIn(this.#pages),
      hasPointerMap: numberIn(this.#autoVacuum) !== 0,
      isPointerMapDamaged: this.isPointerMapDamaged,
      isUrgent: this.isTight || isNearlyFull,
      isCopyUnderWay: this.renewal?.isUnderWay === true,
      isCopyRefused: false,
    };
  }

  /** Runs one step of the next action. Returns false if there is nothing more to do now. */
  #releasePages(pages: number, reading: SpaceReading): boolean {
    const nowMs = this.renewal?.parts.clock.monotonicMs() ?? 0;
    // The sizes of a file that is being replaced are not followed.
    if (!mustCopy(reading)) this.#observe(reading, nowMs);
    const action = nextSpaceAction({
      ...reading,
      keptPages: this.#history.keptPages,
      settledMs: this.#history.settledMs(nowMs),
      isReleasing: this.#isReleasing,
    });
    const usedPages = reading.filePages - reading.freePages;
    switch (action.kind) {
      case "wait":
        this.#isReleasing = action.isReleasing;
        if (action.reason === "list-kept") this.#warnOnce(reading.freePages);
        return false;
      case "shrink":
        this.#isReleasing = action.isReleasing;
        return this.#shrink(Math.min(pages, action.pagesMax), usedPages);
      case "copy": {
        const isCopying = this.#renew(pages, usedPages);
        if (!isCopying && !reading.isCopyUnderWay)
          return this.#releasePages(pages, { ...reading, isCopyRefused: true });
        this.#isReleasing = action.isReleasing;
        return isCopying;
      }
    }
  }

  #observe({ filePages, freePages }: SpaceReading, nowMs: number): void {
    this.#history.observe(filePages, freePages, nowMs);
    if (freePages <= LONG_LIST_PAGES) this.#hasWarned = false;
  }

  #warnOnce(freePages: number): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.renewal?.parts.logger.warn("free-pages-kept", { bytes: freePages * PAGE_BYTES });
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
