/** Manages the database's disk space: releases free pages, and on a full disk lets only deletes grow the file. */
import { type SqliteDatabase, SqliteError, type SqliteStatement } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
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

export class DatabaseSpace {
  /** The disk was found full, and has not had more free space than the reserve since. */
  isTight = false;
  /** SQLite's pointer map is corrupt. `tidy` then copies the database, which rebuilds the map. */
  isPointerMapDamaged = false;
  readonly #database: SqliteDatabase;
  readonly #reserve: Reserve | undefined;
  readonly #renewal: DatabaseRenewal | undefined;
  readonly #free: SqliteStatement;
  readonly #pages: SqliteStatement;
  readonly #autoVacuum: SqliteStatement;
  #isReleasing = false;

  constructor(
    database: SqliteDatabase,
    reserve: Reserve | undefined,
    renewal: DatabaseRenewal | undefined,
  ) {
    this.#database = database;
    this.#reserve = reserve;
    this.#renewal = renewal;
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
    this.#renewal?.closed();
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
    if (this.#renewal?.isUnderWay === true) return this.#renew(pages, all - free);
    if (this.isPointerMapDamaged && this.#renew(pages, all - free)) return true;
    const weighted = this.#isReleasing ? 4 * free : free;
    this.#isReleasing = weighted >= FREE_PAGES_MIN && weighted * FREE_PARTS >= all;
    if (!this.#isReleasing) return false;
    // Files from the first releases have no pointer map, without which no page can be moved.
    if (numberIn(this.#autoVacuum) === 0) return this.#renew(pages, all - free);
    try {
      this.#database.exec(`PRAGMA incremental_vacuum(${pages})`);
      return true;
    } catch (error) {
      // "full" means that the log has no space for the moved pages.
      if (error instanceof SqliteError && error.kind === "full") return false;
      if (!isDamage(error)) throw error;
      this.isPointerMapDamaged = true;
      return this.#renew(pages, all - free);
    }
  }

  #renew(pages: number, usedPages: number): boolean {
    const onRenewed = (): void => {
      this.isPointerMapDamaged = false;
    };
    return this.#renewal?.step(pages, usedPages, onRenewed) ?? false;
  }
}

function numberIn(pragma: SqliteStatement): number {
  return Number(Object.values(pragma.get() ?? {})[0] ?? 0);
}
