/**
 * The writes of an open transaction, noted so that it can be rolled back and replayed.
 *
 * The replay starts from the same database, since nothing is committed in between, and runs the same statements with
 * the same values. Gyre's SQL uses no clock and no randomness, so the result is the same. That is checked all the same,
 * because the store's counters and cache already reflect the original.
 */
import { equalBytes } from "../../core/base/bytes.ts";
import {
  type SqliteDatabase,
  SqliteError,
  type SqliteStatement,
  type SqlRow,
  type SqlValue,
} from "../../env/sqlite.ts";

/** Above what the open transaction reaches before writes are refused (BACKLOG_BATCHES_MAX). */
const NOTED_BYTES_MAX = 64 * 1024 * 1024;
/** The memory of a note, without its blobs and strings. */
const NOTE_BYTES = 256;
/** With the number of changed rows, these reveal a write that was not noted, also one to the schema. */
const SHAPE_PRAGMAS = ["schema_version", "user_version", "page_count", "freelist_count"] as const;

/** Runs one statement, and returns its rows. */
export type Write = (values: SqlValue[]) => readonly SqlRow[];

interface Note {
  readonly write: Write;
  readonly values: SqlValue[];
  readonly rows: readonly SqlRow[];
}

/** The connection, with the statements that describe a transaction. Keep it: Bun frees statements only at a close. */
export class NotedConnection {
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

export class TransactionNotes {
  readonly #connection: NotedConnection;
  /** Null once there were too many. */
  #notes: Note[] | null = [];
  #bytes = 0;
  /** The connection's count of changed rows when the transaction began. */
  #changesBefore: number;
  /**
   * The transaction may be gone: a replay has failed, or SQLite has rolled back after the I/O error of a read. A
   * further write would commit itself, and a read would miss rows.
   */
  #failure: { readonly cause: unknown } | null = null;

  /** REQUIRES: a transaction has just begun, and the connection does not note its statements here. */
  constructor(connection: NotedConnection) {
    this.#connection = connection;
    this.#changesBefore = connection.totalChanges();
  }

  get isComplete(): boolean {
    return this.#notes !== null;
  }

  /** Runs a write, and notes it. One that throws is not noted: its caller rolls the transaction back. */
  write(write: Write, values: SqlValue[]): readonly SqlRow[] {
    this.#throwIfFailed();
    const rows = write(values);
    this.#bytes += NOTE_BYTES;
    for (const value of values) this.#bytes += typeof value === "number" ? 0 : (value?.length ?? 0);
    if (this.#bytes > NOTED_BYTES_MAX) this.#notes = null;
    // Callers reuse their buffers once SQLite has copied them.
    this.#notes?.push({ write, values: values.map(copyOf), rows });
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
    for (const { write, values, rows } of this.#notes as Note[]) {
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
  return value instanceof Uint8Array ? new Uint8Array(value) : value;
}

function areSameRows(left: readonly SqlRow[], right: readonly SqlRow[]): boolean {
  if (left.length !== right.length) return false;
  return left.every((row, i) =>
    Object.entries(row).every(([name, value]) => {
      const other = right[i]?.[name];
      const areBlobs = value instanceof Uint8Array && other instanceof Uint8Array;
      return areBlobs ? equalBytes(value, other) : value === other;
    }),
  );
}

/** Not "corrupt": the file may be sound. The next start checks it. */
function differs(how: string): SqliteError {
  return new SqliteError("other", `a replayed transaction differs from the original: ${how}`);
}
