/**
 * Copies the rows into a new file while the node runs. That drops a long free list, and gives the file an intact
 * pointer map, which those of 0.1.0 lack. The old file stays complete and in use until the rename.
 */
import type { Clock } from "../../env/clock.ts";
import type { Files } from "../../env/files.ts";
import type { Logger } from "../../env/logger.ts";
import { type SqliteDatabase, SqliteError, type SqliteStatement } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { setSpilling } from "../repair/spill.ts";
import { PAGE_BYTES } from "../tables/schema.ts";
import { beginCopy, COPY, DatabaseCopy, endCopy } from "./database-copy.ts";
import type { RenewableDatabase } from "./renewable-database.ts";

/** Free space required beyond the copy, so that the node does not run out meanwhile. */
const SPACE_BYTES = 64 * 1024 * 1024;
/** A background fsync starts at `background` unsynced pages. The final fsync blocks, so it aims for at most `last`. */
const UNSYNCED_PAGES = { background: 16_384, last: 128 };
const RETRY_MS = 6 * 3_600_000;
/** The tables that are copied. */
const TABLE_NAMES = "'record', 'aside', 'meta', 'large_body', 'counter'";

export interface RenewalParts {
  readonly files: Files;
  readonly logger: Logger;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The members of the machine, which may all begin a copy at the same moment. Defaults to 1. */
  readonly cores?: number;
  /** Of the database's disk; 0 if unknown. */
  readonly freeSpace: () => { readonly bytes: number; readonly freeBytes: number };
}

export class DatabaseRenewal {
  readonly #database: RenewableDatabase;
  readonly parts: RenewalParts;
  readonly #path: string;
  readonly #newPath: string;
  readonly #reopen: () => SqliteDatabase;
  /** Finds tables that are not copied, such as restored tables that have yet to be drained. */
  readonly #otherTables: SqliteStatement;
  #copy: DatabaseCopy | null = null;
  /** The copy's latest background fsync, and the pages that it covers: infinite if the copy was incomplete. */
  #fsync: { state: "running" | "done" | "failed"; readonly pages: number } | null = null;
  /** A backup has interrupted the copy, and changes are no longer tracked. */
  isHalted = false;
  /** Infinite after damage, which another copy would only find again. */
  #retryAtMs = Number.NEGATIVE_INFINITY;
  /** A checkpoint of the old file has had an I/O error. */
  #isLogInDoubt = false;

  constructor(
    database: RenewableDatabase,
    parts: RenewalParts,
    path: string,
    reopen: () => SqliteDatabase,
  ) {
    this.#database = database;
    this.parts = parts;
    this.#path = path;
    this.#newPath = `${path}.smaller`;
    this.#reopen = reopen;
    this.#otherTables = database.prepare(
      `SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND name NOT IN (${TABLE_NAMES}) LIMIT 1`,
    );
    // A killed process may have left one.
    this.#removeCopy();
  }

  /** Also removes the empty journal that SQLite leaves beside it. */
  #removeCopy(): void {
    const { files } = this.parts;
    for (const name of [this.#newPath, `${this.#newPath}-journal`]) {
      if (files.exists(name)) files.freeGradually(name, () => files.remove(name));
    }
  }

  get isUnderWay(): boolean {
    return this.#copy !== null;
  }

  /** Returns false if there is nothing to do now. REQUIRES no open transaction. */
  step(rows: number, usedPages: number, onRenewed: () => void): boolean {
    const nowMs = this.parts.clock.monotonicMs();
    if (nowMs < this.#retryAtMs) return false;
    if (this.#database.isBeingCopied) {
      // A backup may take hours and needs the connection to stay open. The copy restarts afterwards.
      if (this.isUnderWay && !this.isHalted) endCopy(this.#database);
      this.isHalted = this.isUnderWay;
      return false;
    }
    try {
      return this.#step(rows, usedPages, onRenewed);
    } catch (error) {
      if (!(error instanceof SqliteError) || this.#isLogInDoubt) throw error;
      this.parts.logger.warn("database-not-renewed", { file: this.#path, reason: error.message });
      const isFinal = error.kind === "disordered" || isDamage(error);
      this.#retryAtMs = isFinal ? Number.POSITIVE_INFINITY : nowMs + RETRY_MS;
      this.#end();
      return false;
    }
  }

  #step(rows: number, usedPages: number, onRenewed: () => void): boolean {
    const free = this.parts.freeSpace().freeBytes;
    if (this.#copy === null) {
      // The copy needs the used pages, plus a margin for its log and some growth.
      const copiesBytes = (this.parts.cores ?? 1) * usedPages * PAGE_BYTES;
      if (free < 1.25 * copiesBytes + SPACE_BYTES) return false;
      if (this.#otherTables.get() !== undefined) return false;
      this.#begin();
      return true;
    }
    if (this.isHalted || this.#hasNewFormat()) {
      this.#end();
      return true;
    }
    if (free < SPACE_BYTES / 2) throw new SqliteError("full", "too little free space is left");
    if (!this.#sync(this.#copy, !this.#copy.step(rows))) return true;
    if (!this.#copy.finish())
      throw new SqliteError("corrupt", "the row counts of the copy do not match");
    if (this.#end(true)) onRenewed();
    return false;
  }

  /** The format was raised after the copy's tables were created, so the copy must start again. */
  #hasNewFormat(): boolean {
    const formatOf = (schema: string): unknown =>
      this.#database.prepare(`PRAGMA ${schema}.user_version`).get()?.["user_version"];
    return formatOf("main") !== formatOf(COPY);
  }

  /** True once the copy is complete, and another background fsync would not shorten the last one. */
  #sync(copy: DatabaseCopy, isComplete: boolean): boolean {
    const last = this.#fsync;
    const { pages } = copy.unsynced;
    // The kernel reports a failed fsync only once. A retry would succeed although the data is lost.
    if (last?.state === "failed") throw new SqliteError("io", "the copy could not be synced");
    if (last?.state === "running") return false;
    if (!isComplete && pages < UNSYNCED_PAGES.background) return false;
    if (isComplete && last && (pages <= UNSYNCED_PAGES.last || pages >= last.pages)) return true;
    copy.unsynced.pages = 0;
    this.#fsync = { state: "running", pages: isComplete ? pages : Number.POSITIVE_INFINITY };
    // The fsync of a discarded copy may end late, and says nothing about the next copy.
    const fsync = this.#fsync;
    const ended = (state: "done" | "failed") => (): void => {
      fsync.state = state;
    };
    this.parts.files.syncAsync(this.#newPath).then(ended("done"), ended("failed"));
    return false;
  }

  /** Call after the connection was closed. Discards an unfinished copy. */
  closed(): void {
    if (this.#copy !== null) this.#removeCopy();
    this.#copy = null;
  }

  #begin(): void {
    const database = this.#database;
    // SQLite opens the copy by path. This throws first if the path has left the locked directory.
    this.#removeCopy();
    database.prepare(`ATTACH ? AS ${COPY}`).run(this.#newPath);
    this.parts.files.closeToOthers(this.#newPath);
    // A copy left by a crash is removed anyway, so one fsync at the end is enough.
    database.exec(`PRAGMA ${COPY}.page_size=${PAGE_BYTES};
      PRAGMA ${COPY}.auto_vacuum=INCREMENTAL;
      PRAGMA ${COPY}.journal_mode=MEMORY;
      PRAGMA ${COPY}.synchronous=OFF`);
    for (const name of ["application_id", "user_version"]) {
      const value = Object.values(database.prepare(`PRAGMA main.${name}`).get() ?? {})[0];
      database.exec(`PRAGMA ${COPY}.${name}=${value}`);
    }
    setSpilling(database, true);
    beginCopy(database);
    this.#copy = new DatabaseCopy(database);
    this.#fsync = null;
    this.parts.logger.info("database-renewal-began", { file: this.#path });
  }

  /**
   * True if the copy has replaced the file. Always reopens the connection: only closing it releases the attached file
   * and the prepared statements.
   */
  #end(isWhole = false): boolean {
    const { files, logger } = this.parts;
    this.#copy = null;
    this.isHalted = false;
    endCopy(this.#database);
    const log = `${this.#path}-wal`;
    this.#checkpoint(isWhole);
    if (isWhole) {
      try {
        files.sync(this.#newPath);
        // A log that reappeared after a power cut would be applied to the new file.
        files.sync(log);
      } catch (cause) {
        throw new SqliteError("io", `the copy could not be synced: ${String(cause)}`, { cause });
      }
    }
    let isRenewed = false;
    this.#database.renew(() => {
      isRenewed = isWhole && (files.sizeBytes(log) ?? 0) === 0 && this.#rename();
      this.#removeCopy();
      return this.#reopen();
    });
    setSpilling(this.#database, false);
    if (isRenewed) logger.info("database-renewed", { file: this.#path });
    else if (isWhole) this.#retryAtMs = this.parts.clock.monotonicMs() + RETRY_MS;
    return isRenewed;
  }

  /**
   * Closing the connection checkpoints too, but hides its errors. An I/O error may be a failed fsync of the log. The
   * node must then stop, or another checkpoint would copy the lost frames. Other errors matter only if `isNeeded`.
   */
  #checkpoint(isNeeded: boolean): void {
    try {
      this.#database.exec("PRAGMA main.wal_checkpoint(TRUNCATE)");
    } catch (error) {
      if (!(error instanceof SqliteError)) throw error;
      this.#isLogInDoubt = error.kind === "io";
      if (this.#isLogInDoubt || isNeeded) throw error;
    }
  }

  /** False if the old file keeps its name, as it may on a full disk. */
  #rename(): boolean {
    const { files, logger } = this.parts;
    try {
      files.freeGradually(this.#path, () => files.rename(this.#newPath, this.#path));
      return true;
    } catch (error) {
      // The directory's fsync failed, so a power cut could bring back the old file. The connection stays closed, which
      // makes the next write end the process.
      if (!files.exists(this.#newPath)) throw error;
      logger.warn("database-not-renewed", { file: this.#path, reason: String(error) });
      return false;
    }
  }
}
