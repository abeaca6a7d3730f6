import { closeSync, openSync } from "node:fs";
import {
  IN_MEMORY,
  type SqliteDatabase,
  type SqliteDriver,
  SqliteError,
  type SqliteStatement,
  type SqlRow,
  type SqlValue,
} from "../../src/env/sqlite.ts";
import { hasSpaceBeside, lacksInodesFor } from "../system/free-space.ts";
import { closeUnwritten, type FileId, fileIdOf, isLogEmpty } from "./close-unwritten.ts";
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
  /** Takes the file away from SQLite, so that `close` cannot write to it. False if this SQLite cannot do that. */
  readonly detach?: () => boolean;
  /** An incremental backup, if the library has one. The fallback is VACUUM INTO, which blocks the process. */
  readonly backup?: (path: string, beforeSlice?: () => void) => Promise<unknown>;
  /** Converts the library's row to a SqlRow in place. */
  readonly tidyRow?: (row: Record<string, SqlValue>) => void;
}

/** Keeps open databases reachable: the libraries close a garbage-collected one, which would release its file lock. */
const openConnections = new Set<SqliteDatabase>();
/** Abandoned connections that could not be closed without a checkpoint. */
const stuckConnections = new Set<SqliteDatabase>();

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
      for (const stuck of stuckConnections) stuck.abandon();
      const canWrite = !readOnly && path !== IN_MEMORY;
      if (canWrite) makeOwnersFile(path);
      return new SqliteConnection(path, canWrite, () => open(path, readOnly));
    },
  };
}

/** What a connection shares with its statements. */
interface Shared {
  readonly tidyRow: LibraryDatabase["tidyRow"] | null;
  isAbandoned: boolean;
  translate(error: unknown): SqliteError;
}

class SqliteConnection implements SqliteDatabase {
  readonly #path: string;
  readonly #database: LibraryDatabase;
  /** Undefined if the connection cannot write to a file. */
  readonly #file: FileId | undefined;
  readonly #shared: Shared;

  constructor(path: string, canWrite: boolean, open: () => LibraryDatabase) {
    const translate = (error: unknown): SqliteError =>
      toSqliteError(
        error,
        () => hasSpaceBeside(path),
        () => lacksInodesFor(path),
      );
    this.#path = path;
    try {
      this.#file = canWrite ? fileIdOf(path) : undefined;
      this.#database = open();
    } catch (error) {
      throw translate(error);
    }
    this.#shared = { tidyRow: this.#database.tidyRow ?? null, isAbandoned: false, translate };
    openConnections.add(this);
  }

  #translated<Result>(act: () => Result): Result {
    try {
      return act();
    } catch (error) {
      throw this.#shared.translate(error);
    }
  }

  exec(sql: string): void {
    if (this.#shared.isAbandoned) throw abandonedError();
    this.#translated(() => this.#database.exec(sql));
  }

  prepare(sql: string): SqliteStatement {
    if (this.#shared.isAbandoned) throw abandonedError();
    const statement = this.#translated(() => this.#database.prepare(sql));
    return new Statement(statement, this.#shared);
  }

  async backupTo(path: string, beforeSlice?: () => void): Promise<void> {
    if (this.#shared.isAbandoned) throw abandonedError();
    makeOwnersFile(path);
    const { backup } = this.#database;
    if (backup === undefined) return this.prepare("VACUUM INTO ?").run(path);
    try {
      await backup(path, beforeSlice);
    } catch (error) {
      throw this.#shared.translate(error);
    }
  }

  close(): void {
    if (!this.#shared.isAbandoned) this.#close();
  }

  abandon(): boolean {
    if (!openConnections.has(this)) return true;
    this.#shared.isAbandoned = true;
    stuckConnections.delete(this);
    if (this.#file === undefined || this.#detach()) this.#close();
    else if (!closeUnwritten(this.#path, this.#file, () => this.#close()))
      stuckConnections.add(this);
    return !openConnections.has(this);
  }

  #detach(): boolean {
    const { detach } = this.#database;
    return detach !== undefined && !isLogEmpty(this.#path) && detach();
  }

  #close(): void {
    if (!openConnections.has(this)) return;
    this.#translated(() => this.#database.close());
    openConnections.delete(this);
  }
}

function abandonedError(): SqliteError {
  return new SqliteError("other", "the connection was abandoned");
}

/** Repeats try/catch to avoid allocating a closure per call: a put runs three statements. */
class Statement implements SqliteStatement {
  readonly #statement: LibraryStatement;
  readonly #shared: Shared;

  constructor(statement: LibraryStatement, shared: Shared) {
    this.#statement = statement;
    this.#shared = shared;
  }

  run(...values: SqlValue[]): void {
    if (this.#shared.isAbandoned) throw abandonedError();
    try {
      this.#statement.run(...values);
    } catch (error) {
      throw this.#shared.translate(error);
    }
  }

  get(...values: SqlValue[]): SqlRow | undefined {
    if (this.#shared.isAbandoned) throw abandonedError();
    try {
      const row = this.#statement.get(...values) as Record<string, SqlValue> | null | undefined;
      if (row === null || row === undefined) return undefined;
      this.#shared.tidyRow?.(row);
      return row;
    } catch (error) {
      throw this.#shared.translate(error);
    }
  }

  all(...values: SqlValue[]): SqlRow[] {
    if (this.#shared.isAbandoned) throw abandonedError();
    try {
      const rows = this.#statement.all(...values) as Record<string, SqlValue>[];
      if (this.#shared.tidyRow !== null) for (const row of rows) this.#shared.tidyRow?.(row);
      return rows;
    } catch (error) {
      throw this.#shared.translate(error);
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
