import { closeSync, openSync } from "node:fs";
import {
  IN_MEMORY,
  type SqliteDatabase,
  type SqliteDriver,
  type SqliteStatement,
  type SqlRow,
  type SqlValue,
} from "../../src/env/sqlite.ts";
import { hasSpaceBeside } from "../system/free-space.ts";
import { toSqliteError } from "./sqlite-errors.ts";

/** Common to all three libraries. For a missing row one returns null, the others undefined. */
export interface LibraryStatement {
  run(...values: SqlValue[]): unknown;
  get(...values: SqlValue[]): unknown;
  all(...values: SqlValue[]): unknown[];
}

/** An open database of one of the libraries. */
export interface LibraryDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): LibraryStatement;
  close(): void;
  /** An incremental backup, if the library has one. The fallback is VACUUM INTO, which blocks the process. */
  readonly backup?: (path: string, beforeSlice?: () => void) => Promise<unknown>;
  /** Converts the library's row to a SqlRow in place. */
  readonly tidyRow?: (row: Record<string, SqlValue>) => void;
}

/** Keeps open databases reachable: the libraries close a garbage-collected one, which would release its file lock. */
const openConnections = new Set<SqliteDatabase>();

/** Opens a database at once, and so throws the library's own error if that does not work. */
export function createDriver(
  library: string,
  open: (path: string, readOnly: boolean) => LibraryDatabase,
): SqliteDriver {
  const probe = open(IN_MEMORY, false);
  const { version } = probe.prepare("SELECT sqlite_version() AS version").get() as SqlRow;
  probe.close();
  return {
    name: `${library}, SQLite ${version}`,
    open: (path, { readOnly } = { readOnly: false }) => {
      if (!readOnly && path !== IN_MEMORY) makeOwnersFile(path);
      const hasSpace = (): boolean => hasSpaceBeside(path);
      return new SqliteConnection(() => open(path, readOnly), hasSpace);
    },
  };
}

class SqliteConnection implements SqliteDatabase {
  readonly #database: LibraryDatabase;
  readonly #hasSpace: () => boolean;

  constructor(open: () => LibraryDatabase, hasSpace: () => boolean) {
    this.#hasSpace = hasSpace;
    this.#database = this.#translated(open);
    openConnections.add(this);
  }

  #translated<Result>(act: () => Result): Result {
    try {
      return act();
    } catch (error) {
      throw toSqliteError(error, this.#hasSpace);
    }
  }

  exec(sql: string): void {
    this.#translated(() => this.#database.exec(sql));
  }

  prepare(sql: string): SqliteStatement {
    const statement = this.#translated(() => this.#database.prepare(sql));
    return new Statement(statement, this.#database.tidyRow ?? null, this.#hasSpace);
  }

  async backupTo(path: string, beforeSlice?: () => void): Promise<void> {
    makeOwnersFile(path);
    const { backup } = this.#database;
    if (backup === undefined) return this.prepare("VACUUM INTO ?").run(path);
    try {
      await backup(path, beforeSlice);
    } catch (error) {
      throw toSqliteError(error, this.#hasSpace);
    }
  }

  close(): void {
    if (!openConnections.has(this)) return;
    this.#translated(() => this.#database.close());
    openConnections.delete(this);
  }
}

/** Repeats try/catch to avoid allocating a closure per call: a put runs three statements. */
class Statement implements SqliteStatement {
  readonly #statement: LibraryStatement;
  readonly #tidyRow: LibraryDatabase["tidyRow"] | null;
  readonly #hasSpace: () => boolean;

  constructor(
    statement: LibraryStatement,
    tidyRow: LibraryDatabase["tidyRow"] | null,
    hasSpace: () => boolean,
  ) {
    this.#statement = statement;
    this.#tidyRow = tidyRow;
    this.#hasSpace = hasSpace;
  }

  run(...values: SqlValue[]): void {
    try {
      this.#statement.run(...values);
    } catch (error) {
      throw toSqliteError(error, this.#hasSpace);
    }
  }

  get(...values: SqlValue[]): SqlRow | undefined {
    try {
      const row = this.#statement.get(...values) as Record<string, SqlValue> | null | undefined;
      if (row === null || row === undefined) return undefined;
      this.#tidyRow?.(row);
      return row;
    } catch (error) {
      throw toSqliteError(error, this.#hasSpace);
    }
  }

  all(...values: SqlValue[]): SqlRow[] {
    try {
      const rows = this.#statement.all(...values) as Record<string, SqlValue>[];
      if (this.#tidyRow !== null) for (const row of rows) this.#tidyRow?.(row);
      return rows;
    } catch (error) {
      throw toSqliteError(error, this.#hasSpace);
    }
  }
}

/**
 * Creates an empty owner-only file unless it exists. SQLite, which would create it world-readable, treats it as a new
 * database and gives the log the same mode. An existing file is never opened, because closing it would drop this
 * process's locks on it (https://www.sqlite.org/howtocorrupt.html section 2.2).
 */
function makeOwnersFile(path: string): void {
  try {
    closeSync(openSync(path, "wx", 0o600));
  } catch {
    // The file exists, or cannot be created; SQLite then reports why.
  }
}
