/** Removes what deleted and replaced values leave in the database file and its log (docs/internals/erasure.md). */
import type { Clock } from "../../env/clock.ts";
import { type SqliteDatabase, SqliteError } from "../../env/sqlite.ts";

/** Before the first pass. It is short, so that a node that restarts often erases too. */
export const FIRST_ERASURE_MS = 10_000;
/** Between passes. A value may have to wait for the end of one pass, this pause, and the whole next pass. */
export const ERASURE_PAUSE_MS = 10 * 60_000;
/** A pass that has taken this long gets more of the node's time. */
const LATE_MS = 5 * 60_000;
/** 2 MiB. It is fixed, because each step pays for a checkpoint however few pages it visits. */
const STEP_PAGES = 512;

export class Erasure {
  readonly #database: SqliteDatabase;
  readonly #clock: Pick<Clock, "monotonicMs">;
  #dueMs: number;

  constructor(database: SqliteDatabase, clock: Pick<Clock, "monotonicMs">) {
    this.#database = database;
    this.#clock = clock;
    this.#dueMs = clock.monotonicMs() + FIRST_ERASURE_MS;
  }

  get isLate(): boolean {
    return this.#clock.monotonicMs() >= this.#dueMs + LATE_MS;
  }

  /**
   * Returns true if the pass has more steps. `checkpoint` returns whether the whole log is in the file. On a full disk
   * it may not be, and the pass waits. REQUIRES no open transaction.
   */
  step(checkpoint: () => boolean): boolean {
    if (this.#clock.monotonicMs() < this.#dueMs || !checkpoint()) return false;
    try {
      if (this.#database.eraseUnused?.(STEP_PAGES) === true) return true;
      // A log that is reused keeps the old frames beyond its current end.
      this.#database.exec("PRAGMA main.wal_checkpoint(TRUNCATE)");
    } catch (error) {
      if (error instanceof SqliteError && error.kind === "full") return false;
      throw error;
    }
    this.#dueMs = this.#clock.monotonicMs() + ERASURE_PAUSE_MS;
    return false;
  }
}
