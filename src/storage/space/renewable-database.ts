import type { SqliteDatabase, SqliteStatement, SqlRow, SqlValue } from "../../env/sqlite.ts";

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
    return new RenewableStatement(this, () => this.#database.prepare(sql));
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
}

class RenewableStatement implements SqliteStatement {
  readonly #of: RenewableDatabase;
  readonly #prepare: () => SqliteStatement;
  #statement: SqliteStatement;
  #number: number;

  constructor(of: RenewableDatabase, prepare: () => SqliteStatement) {
    this.#of = of;
    this.#prepare = prepare;
    this.#statement = prepare();
    this.#number = of.number;
  }

  run(...values: SqlValue[]): void {
    this.#fresh().run(...values);
  }

  get(...values: SqlValue[]): SqlRow | undefined {
    return this.#fresh().get(...values);
  }

  all(...values: SqlValue[]): SqlRow[] {
    return this.#fresh().all(...values);
  }

  #fresh(): SqliteStatement {
    if (this.#number !== this.#of.number) {
      this.#statement = this.#prepare();
      this.#number = this.#of.number;
    }
    return this.#statement;
  }
}
