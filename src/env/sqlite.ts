/** A parameter or a result value. Integers must stay below 2^53, because drivers round larger ones. */
export type SqlValue = string | number | Uint8Array | null;
export type SqlRow = Readonly<Record<string, SqlValue>>;

export interface SqliteStatement {
  run(...values: SqlValue[]): void;
  /** Undefined on all drivers when there is no row. Blobs are plain Uint8Arrays that the caller may keep. */
  get(...values: SqlValue[]): SqlRow | undefined;
  all(...values: SqlValue[]): SqlRow[];
}

/** One connection, synchronous. The drivers are runtimes/sqlite/sqlite-*.ts; one contract suite runs against all. */
export interface SqliteDatabase {
  exec(sql: string): void;
  prepare(sql: string): SqliteStatement;
  /**
   * Writes a consistent copy of the database, including its log, to a new path. The connection may be used meanwhile,
   * but not closed. better-sqlite3 copies in slices; the other drivers block until done. REQUIRES no open transaction.
   * @throws SqliteError, after which the file at `path` is unusable.
   *
   * @param beforeSlice must end any open transaction, since none can be copied. Omit it if there is no writer.
   */
  backupTo(path: string, beforeSlice?: () => void): Promise<void>;
  /** A second call does nothing. */
  close(): void;
  /**
   * Closes as a crash would: the database and its log keep their contents, whereas `close` checkpoints. If the disk
   * allows no such close, the connection keeps its lock, and the next `open` tries again. Statements throw either way.
   * Returns whether it is closed.
   */
  abandon(): boolean;
}

/** A database has this suffix for a moment during `abandon`, and keeps it if the process dies in that moment. */
export const CLOSING_SUFFIX = ".closing";

/** A driver error, classified the same way for all drivers. */
export class SqliteError extends Error {
  override readonly name = "SqliteError";
  /** `disordered` is ours, not a driver's: rows are out of key order (storage/repair/key-order.ts). */
  readonly kind: "full" | "corrupt" | "not-a-database" | "disordered" | "busy" | "io" | "other";
  constructor(kind: SqliteError["kind"], message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.kind = kind;
  }
}

export interface SqliteDriver {
  /** Such as `better-sqlite3 13.2.0, SQLite 3.53.4`. */
  readonly name: string;
  /**
   * Creates the file if it is missing. `readOnly` requires an existing file, and modifies neither it nor its log.
   * @throws SqliteError. All statements of the database throw SqliteError too.
   */
  open(path: string, options?: { readonly readOnly: boolean }): SqliteDatabase;
}

/** The path of an in-memory database, which lasts as long as its connection. */
export const IN_MEMORY = ":memory:";

/** The file or the disk is at fault. Any other failure of a read is a bug. */
export function isDamage(error: unknown): error is SqliteError {
  return error instanceof SqliteError && error.kind !== "other";
}
