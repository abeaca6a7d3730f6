/**
 * The writes of an open transaction, recorded so that it can be rolled back and replayed.
 *
 * The replay starts from the same database, since nothing is committed in between, and runs the same statements with
 * the same values. Gyre's SQL uses no clock and no randomness, so the result is the same. That is checked all the same,
 * because the store's counters and cache already reflect the original.
 */
import { equalBytes, isBytes } from "../../core/base/bytes.ts";
import {
  type SqliteDatabase,
  SqliteError,
  type SqliteStatement,
  type SqlRow,
  type SqlValue,
} from "../../env/sqlite.ts";

/** Above what the open transaction reaches before writes are refused (BACKLOG_BATCHES_MAX). */
const LOG_BYTES_MAX = 64 * 1024 * 1024;
/** The memory of an entry, without its blobs and strings. */
const ENTRY_BYTES = 256;
/** With the number of changed rows, these reveal a write that was not recorded, also one to the schema. */
const SHAPE_PRAGMAS = ["schema_version", "user_version", "page_count", "freelist_count"] as const;

/** Runs one statement, and returns its rows. */
export type Write = (values: SqlValue[]) => readonly SqlRow[];

interface Entry {
  readonly write: Write;
  readonly values: SqlValue[];
  readonly rows: readonly SqlRow[];
}

/** The connection, with the statements that describe a transaction. Keep it: Bun frees statements only at a close. */
export class LoggedConnection {
  readonly database: SqliteDatabase;
  readonly #totalChanges: SqliteStatement;
  readonly #shape: readonly (readonly [string, SqliteStatement])[];

  constructor(database: SqliteDatabase) {
    this.database = database;
    this.#totalChanges = database.prepare("SELECT total_changes() AS changes");
    this.#shape = SHAPE_PRAGMAS.map((name) => [name, database.prepare(`PRAGMA ${name}`)]);
  }

  totalChanges(): number {
    return Number(this.#totalChanges.get()?.["changes"]);
  }

  shape(): string {
    return this.#shape.map(([name, pragma]) => `${name} ${pragma.get()?.[name]}`).join(" ");
  }
}

export class StatementLog {
  readonly #connection: LoggedConnection;
  /** Null once there were too many. */
  #entries: Entry[] | null = [];
  #bytes = 0;
  /** The connection's count of changed rows when the transaction began. */
  #changesBefore: number;
  /**
   * The transaction may be gone: a replay has failed, or SQLite has rolled back after the I/O error of a read. A
   * further write would commit itself, and a read would miss rows.
   */
  #failure: { readonly cause: unknown } | null = null;

  /** REQUIRES: a transaction has just begun, and the connection does not record its statements here. */
  constructor(connection: LoggedConnection) {
    this.#connection = connection;
    this.#changesBefore = connection.totalChanges();
  }

  get isComplete(): boolean {
    return this.#entries !== null;
  }

  /** Runs a write, and records it. One that throws is not recorded: its caller rolls the transaction back. */
  write(write: Write, values: SqlValue[]): readonly SqlRow[] {
    this.#throwIfFailed();
    const rows = write(values);
    this.#bytes += ENTRY_BYTES;
    for (const value of values) this.#bytes += typeof value === "number" ? 0 : (value?.length ?? 0);
    if (this.#bytes > LOG_BYTES_MAX) this.#entries = null;
    // Callers reuse their buffers once SQLite has copied them.
    this.#entries?.push({ write, values: values.map(copyOf), rows });
    return rows;
  }

  read<Result>(read: () => Result): Result {
    this.#throwIfFailed();
    try {
      return read();
    } catch (error) {
      if (error instanceof SqliteError && error.kind === "io") this.#failure = { cause: error };
      throw error;
    }
  }

  /**
   * Rolls back, calls `between`, and replays. REQUIRES `isComplete`.
   * @throws SqliteError, after which the transaction must not be committed.
   */
  replay(between: () => void): void {
    this.#throwIfFailed();
    try {
      this.#replay(between);
    } catch (cause) {
      this.#failure = { cause };
      throw cause;
    }
  }

  #throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure.cause;
  }

  #replay(between: () => void): void {
    const original = this.#outcome();
    this.#connection.database.exec("ROLLBACK");
    between();
    this.#connection.database.exec("BEGIN IMMEDIATE");
    this.#changesBefore = this.#connection.totalChanges();
    for (const { write, values, rows } of this.#entries as Entry[]) {
      if (!areSameRows(write(values), rows)) throw differs("a statement returned other rows");
    }
    const replayed = this.#outcome();
    if (replayed !== original) throw differs(`${replayed}, instead of ${original}`);
  }

  #outcome(): string {
    const changes = this.#connection.totalChanges() - this.#changesBefore;
    return `changes ${changes} ${this.#connection.shape()}`;
  }
}

function copyOf(value: SqlValue): SqlValue {
  return isBytes(value) ? new Uint8Array(value) : value;
}

function areSameRows(left: readonly SqlRow[], right: readonly SqlRow[]): boolean {
  if (left.length !== right.length) return false;
  return left.every((row, i) =>
    Object.entries(row).every(([name, value]) => {
      const other = right[i]?.[name];
      const areBlobs = isBytes(value) && isBytes(other);
      return areBlobs ? equalBytes(value, other) : value === other;
    }),
  );
}

/** Not "corrupt": the file may be sound. The next start checks it. */
function differs(how: string): SqliteError {
  return new SqliteError("other", `a replayed transaction differs from the original: ${how}`);
}
