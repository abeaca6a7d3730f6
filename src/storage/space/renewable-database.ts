import type { SqliteDatabase, SqliteStatement } from "../../env/sqlite.ts";

/** A connection that can switch to another file with the same content. Its statements stay valid. */
export class RenewableDatabase implements SqliteDatabase {
  #database: SqliteDatabase;
  #copies = 0;
  /** How many times the connection was replaced. */
  number = 0;
  /** Called whenever a connection has been closed, before the next one opens. */
  onClosed: (() => void) | undefined;

  constructor(database: SqliteDatabase) {
    this.#database = database;
  }

  /** A backup is in progress, so the connection must stay open. */
  get isBeingCopied(): boolean {
    return this.#copies > 0;
  }

  /** Closes the connection and continues with `open()`. REQUIRES no open transaction and no backup in progress. */
  renew(open: () => SqliteDatabase): void {
    this.close();
    this.#database = open();
    this.number++;
  }

  exec(sql: string): void {
    this.#database.exec(sql);
  }

  prepare(sql: string): SqliteStatement {
    let statement = this.#database.prepare(sql);
    let number = this.number;
    const fresh = (): SqliteStatement => {
      if (number !== this.number) {
        statement = this.#database.prepare(sql);
        number = this.number;
      }
      return statement;
    };
    return {
      run: (...values) => fresh().run(...values),
      get: (...values) => fresh().get(...values),
      all: (...values) => fresh().all(...values),
    };
  }

  async backupTo(path: string, beforeSlice?: () => void): Promise<void> {
    this.#copies++;
    try {
      await this.#database.backupTo(path, beforeSlice);
    } finally {
      this.#copies--;
    }
  }

  close(): void {
    this.#database.close();
    this.onClosed?.();
  }

  abandon(): boolean {
    const isClosed = this.#database.abandon();
    // Otherwise read-ahead keeps its descriptor for good: closing it would drop the lock of the open connection.
    if (isClosed) this.onClosed?.();
    return isClosed;
  }
}
