import type { Disk } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import { SqliteError } from "../../env/sqlite.ts";

interface Parts extends Pick<Env, "logger" | "failStop"> {
  readonly disk: Disk;
  readonly isHeldElsewhere?: () => boolean;
}

/**
 * Handles scans that hit a corrupt page. Nothing else would repair it: Merkle trees could not be built, anti-entropy
 * would never finish, and a rebuilding peer would get no response. So the process stops, as it does after a write to a
 * corrupt page, and the next start repairs the file, or moves it aside and rebuilds from peers. If the file is the only
 * copy, the node keeps serving what it can read.
 */
export class BrokenPages {
  readonly #parts: Parts;
  #isLogged = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /**
   * Handles a row that is out of key order: reads may miss it and its neighbours, and scans stop at it. Stops the
   * process so that the next start reorders the rows without loss (key-order.ts). Returns if that has already failed.
   */
  onDisorder(symptom: string): void {
    if (!this.#parts.disk.disordered(symptom)) return;
    this.#parts.failStop(
      "a damaged row hides others: the next start repairs the database",
      new SqliteError("disordered", symptom),
    );
  }

  /**
   * Env.failStop for a failed database operation. Damage can cause almost any error, such as a violated constraint, and
   * would then end every process. An I/O error is no fault of the file, and a new one on the same disk would not help.
   */
  readonly failStop: Env["failStop"] = (reason, cause) => {
    if (!(cause instanceof SqliteError) || cause.kind === "other" || isBroken(cause)) {
      this.#parts.disk.failed?.(`${reason}: ${String(cause)}`);
    }
    return this.#parts.failStop(reason, cause);
  };

  /** Returns the result of `read`. @throws SqliteError for a corrupt page in the only copy. */
  guard<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      if (error instanceof SqliteError && error.kind === "disordered")
        this.onDisorder(error.message);
      if (!isBroken(error)) throw error;
      if (this.#parts.isHeldElsewhere?.() === true) {
        this.#parts.disk.condemn(error.message);
        return this.#parts.failStop("the database's structure is broken", error);
      }
      // During startup it is not yet known whether others hold the rows, and the error fails the start.
      this.#parts.disk.suspect?.();
      if (!this.#isLogged) {
        this.#parts.logger.error("database-broken", {
          reason: error.message,
          consequence: "this is the only copy: readable rows are served, but lists and scans fail",
          advice: "restart the node, which repairs the database if no row is lost",
        });
      }
      this.#isLogged = true;
      throw error;
    }
  }
}

function isBroken(error: unknown): error is SqliteError {
  return (
    error instanceof SqliteError &&
    (error.kind === "corrupt" || error.kind === "not-a-database" || error.kind === "disordered")
  );
}
