import { bytesToHex, keyAfter } from "../../core/base/bytes.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import { DamagedRowError } from "../../env/disk.ts";
import { type SqliteDatabase, SqliteError, type SqlRow } from "../../env/sqlite.ts";
import type { LargeBodies } from "../tables/large-bodies.ts";
import { scanKeys } from "../tables/sqlite-scan.ts";
import type { Statements } from "../tables/statements.ts";
import { setSpilling } from "./spill.ts";

const INDEX = "SELECT sql FROM sqlite_schema WHERE name = 'record_place'";
const NO_BYTES = new Uint8Array(0);
/** At most this many rows are remembered. Others are detected again on each read. */
const ROWS_MAX = 1000;

/** `number` changes when a renewal replaces the connection, which loses its settings. */
type Connection = SqliteDatabase & { readonly number: number };

interface MalformedRow {
  readonly namespace: number;
  readonly key: Uint8Array;
  /** The bytes that the usage counter includes for the row. */
  readonly bytes: number;
  /** A write to the row has failed, because updating the index requires parsing the row. */
  readonly isStuck: boolean;
}

/**
 * Remembers rows that SQLite cannot parse because a column's length or type is corrupt. After reading one, SQLite
 * rejects all writes in that transaction. Remembering the row limits that to one transaction.
 *
 * A read that the disk fails causes the same error. So a remembered row is read again whenever no transaction is open,
 * and is forgotten if that works.
 */
export class MalformedRows {
  /** The open transaction has read damage, so a failed write does not imply that its target is damaged. */
  hasReadDamage = false;
  readonly #database: Connection;
  readonly #statements: Statements;
  readonly #large: LargeBodies;
  readonly #rows = new Map<string, MalformedRow>();
  /** Rows that a caller may take for lost, although only a read has failed. At most ROWS_MAX, the newest. */
  readonly #misjudged = new Set<string>();
  #spillingConnection: number | null = null;

  constructor(database: Connection, statements: Statements, large: LargeBodies) {
    this.#database = database;
    this.#statements = statements;
    this.#large = large;
  }

  /** Call before each transaction. Returns whether it may rebuild the index, and so must spill from its beginning. */
  beforeTransaction(): boolean {
    if (this.#rows.size > 0) this.#forgetReadable();
    this.hasReadDamage = false;
    const mayRebuild = this.#rows.size > 0 && [...this.#rows.values()].some((row) => row.isStuck);
    const wanted = mayRebuild ? this.#database.number : null;
    if (wanted !== this.#spillingConnection) setSpilling(this.#database, mayRebuild);
    this.#spillingConnection = wanted;
    return mayRebuild;
  }

  #forgetReadable(): void {
    for (const [name, { namespace, key }] of this.#rows) {
      if (!this.#isReadable(namespace, key)) continue;
      this.#rows.delete(name);
      this.#noteMisjudged(name);
    }
  }

  #isReadable(namespace: number, key: Uint8Array): boolean {
    try {
      const row = this.#select(namespace, key);
      return row !== undefined && !hasImpossibleValues(row);
    } catch (error) {
      if (error instanceof SqliteError) return false;
      throw error;
    }
  }

  #noteMisjudged(name: string): void {
    const [oldest] = this.#misjudged;
    if (oldest !== undefined && this.#misjudged.size >= ROWS_MAX) this.#misjudged.delete(oldest);
    this.#misjudged.add(name);
  }

  /**
   * As `#bytesOf`, for a write. Refuses a caller that could not read the row, and would replace or discard it unseen.
   * @throws DamagedRowError if the row can be read now, and otherwise the SqliteError of that read.
   */
  bytesToReplace(namespace: number, key: Uint8Array): number | undefined {
    if (this.#misjudged.size > 0 && this.#misjudged.delete(nameOf(namespace, key))) {
      this.read(() => this.#select(namespace, key));
      throw new DamagedRowError("a read of the row that is to be replaced has failed");
    }
    return this.#rows.size === 0 ? undefined : this.#bytesOf(namespace, key);
  }

  /** The bytes counted for a malformed row; undefined for any other row. */
  #bytesOf(namespace: number, key: Uint8Array): number | undefined {
    return this.#rows.get(nameOf(namespace, key))?.bytes;
  }

  /** Calls `run`, and records whether it hit damage. @throws SqliteError */
  read<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      if (isDamage(error)) this.hasReadDamage = true;
      throw error;
    }
  }

  /** The row's columns, including a body stored in `large_body`. @throws SqliteError */
  get(namespace: number, key: Uint8Array, isInTransaction: boolean): SqlRow | undefined {
    if (this.#rows.size > 0 && this.#bytesOf(namespace, key) !== undefined) {
      if (isInTransaction || !this.#isReadable(namespace, key))
        throw new SqliteError("corrupt", "the row is malformed");
      this.#rows.delete(nameOf(namespace, key));
    }
    let row: SqlRow | undefined;
    try {
      row = this.#select(namespace, key);
    } catch (error) {
      row = this.#selectAgain(namespace, key, error);
    }
    if (this.#misjudged.size > 0) this.#misjudged.delete(nameOf(namespace, key));
    return row;
  }

  #select(namespace: number, key: Uint8Array): SqlRow | undefined {
    const row = this.#statements.get.get(namespace, key);
    return row === undefined ? undefined : this.#large.complete(row);
  }

  /** SQLite does not cache a failed read, so a single one costs no row. */
  #selectAgain(namespace: number, key: Uint8Array, first: unknown): SqlRow | undefined {
    try {
      // After an I/O error SQLite may have rolled the transaction back, and the read would miss its rows.
      if (!isDamage(first)) throw first;
      this.hasReadDamage = true;
      return this.#select(namespace, key);
    } catch (error) {
      if (isDamage(error)) this.#remember(namespace, key);
      else this.#noteMisjudged(nameOf(namespace, key));
      throw error;
    }
  }

  /**
   * The error to throw after a failed write to the row. The transaction is then lost, and the next one replaces the
   * row. Null if the damage is not in this row, or if `delete` has already failed on it.
   */
  failure(error: unknown, namespace: number, key: Uint8Array): DamagedRowError | null {
    if (!(error instanceof SqliteError) || error.kind === "full" || error.kind === "io")
      return null;
    const name = nameOf(namespace, key);
    const known = this.#rows.get(name);
    if (this.hasReadDamage || known?.isStuck === true) return null;
    if (known === undefined && !this.#isDamaged(namespace, key)) return null;
    this.hasReadDamage = true;
    const bytes = this.#rows.get(name)?.bytes ?? this.#countedBytes(namespace, key);
    this.#rows.set(name, { namespace, key, bytes, isStuck: true });
    return new DamagedRowError("the row that is to be replaced is damaged", { cause: error });
  }

  /** REQUIRES: a malformed row and an open transaction. For a stuck row, rebuilds the index from the other rows. */
  delete(namespace: number, key: Uint8Array): void {
    const name = nameOf(namespace, key);
    if (this.#rows.get(name)?.isStuck === true) {
      const index = this.#database.prepare(INDEX).get()?.["sql"];
      this.#database.exec("DROP INDEX record_place");
      this.#statements.delete.run(namespace, key);
      this.#database.exec(String(index));
    } else this.#statements.delete.run(namespace, key);
    this.#rows.delete(name);
  }

  /**
   * True if the row is unreadable or has impossible values. With unreadable neighbours, the page is damaged instead.
   */
  #isDamaged(namespace: number, key: Uint8Array): boolean {
    try {
      const one = { namespace, limit: 1 };
      scanKeys(this.#statements, { ...one, start: keyAfter(key), end: null, reverse: false });
      scanKeys(this.#statements, { ...one, start: NO_BYTES, end: key, reverse: true });
    } catch (error) {
      if (isDamage(error)) return false;
      throw error;
    }
    try {
      const row = this.get(namespace, key, true);
      return row !== undefined && hasImpossibleValues(row);
    } catch (error) {
      if (isDamage(error)) return true;
      throw error;
    }
  }

  #remember(namespace: number, key: Uint8Array): void {
    this.hasReadDamage = true;
    if (this.#rows.size >= ROWS_MAX) return;
    const bytes = this.#countedBytes(namespace, key);
    this.#rows.set(nameOf(namespace, key), { namespace, key, bytes, isStuck: false });
  }

  /** The head records the length of the values, unless it is corrupt itself. */
  #countedBytes(namespace: number, key: Uint8Array): number {
    try {
      const range = { namespace, start: key, end: null, reverse: false, limit: 1 };
      const head = scanKeys(this.#statements, range)[0]?.head ?? key;
      return decodeHead(head).siblings.reduce(
        (sum, { valueBytes }) => sum + valueBytes,
        head.length,
      );
    } catch {
      return 0;
    }
  }
}

function hasImpossibleValues(row: SqlRow): boolean {
  return ["place", "sequence"].some((name) => !Number.isSafeInteger(row[name]));
}

function nameOf(namespace: number, key: Uint8Array): string {
  return `${namespace}/${bytesToHex(key)}`;
}

/** True if the file seems corrupt. SQLite reports a read that fails with EIO in the same way, so this is no proof. */
export function isDamage(error: unknown): error is SqliteError {
  return (
    error instanceof SqliteError && (error.kind === "corrupt" || error.kind === "not-a-database")
  );
}
