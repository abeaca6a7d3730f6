/** Copies a live database into a new file, in slices. */
import { compareBytes, isBytes, utf8Encode } from "../../core/base/bytes.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import {
  type SqliteDatabase,
  SqliteError,
  type SqliteStatement,
  type SqlRow,
  type SqlValue,
} from "../../env/sqlite.ts";
import { unpackHead } from "../tables/row-bytes.ts";
import { rollBack } from "../tables/statements.ts";

/** The schema name under which the new file is attached. */
export const COPY = "smaller";

const NO_BYTES = new Uint8Array(0);
/** Each table's primary key, with values that sort before its first row. `counter` is copied last. */
const TABLES = {
  record: { namespace: -1, key: NO_BYTES },
  aside: { namespace: -1, key: NO_BYTES, shelf: "" },
  meta: { name: "" },
  large_body: { sequence: -1 },
} as const satisfies Record<string, Readonly<Record<string, SqlValue>>>;
type Table = keyof typeof TABLES;
const NAMES = Object.keys(TABLES) as Table[];
/** Counts without a key search, which damage could mislead. Large bodies are reached through their rows instead. */
const COUNTED: Partial<Record<Table, string>> = {
  record: "SELECT rows FROM main.counter",
  meta: "SELECT count(*) AS rows FROM main.meta",
};
/** Side rows may be too many to count in one step. Instead, each entry of their index must be in the copy. */
const SIDE_ROWS = `SELECT shelf, place, namespace, key,
    EXISTS (SELECT 1 FROM ${COPY}.aside WHERE (namespace, key, shelf) = (a.namespace, a.key, a.shelf)) AS isCopied
  FROM main.aside AS a INDEXED BY aside_place WHERE (shelf, place, namespace, key) > (?, ?, ?, ?)
  ORDER BY shelf, place, namespace, key LIMIT ?`;
/** A slice may copy this many bytes of large bodies per row. */
const ROW_BYTES = 4096;
/** Rows scanned at least beside changes (a few ms). Applying those may take the whole time slice. */
const ROWS_MIN = 128;
/** A step applies all pending changes of a table up to these limits, so that a burst does not stall requests. */
const FOLLOWED_MAX = { rows: 2048, bytes: 16 * 1024 * 1024 };
/** Pending changes are held in temporary tables: some 100 MB at this limit. */
const CHANGES_MAX = 1_000_000;

/** Creates the tables in the attached file, and starts tracking changed rows. REQUIRES no open transaction. */
export function beginCopy(database: SqliteDatabase): void {
  const made = database
    .prepare("SELECT type, sql FROM main.sqlite_schema WHERE sql IS NOT NULL ORDER BY type DESC")
    .all();
  for (const { type, sql } of made) {
    const what = String(type).toUpperCase();
    database.exec(String(sql).replace(`CREATE ${what} `, `CREATE ${what} ${COPY}.`));
  }
  for (const table of NAMES) {
    const keys = Object.keys(TABLES[table]);
    const names = keys.join(", ");
    const of = (row: string): string => keys.map((key) => `${row}.${key}`).join(", ");
    const isSame = (row: string): string =>
      keys.map((key) => `${key} = ${row}.${key}`).join(" AND ");
    database.exec(`CREATE TEMP TABLE changed_${table} (${names});
      CREATE INDEX temp.changed_${table}_key ON changed_${table} (${names})`);
    for (const [event, row] of [
      ["INSERT", "new"],
      ["UPDATE", "new"],
      ["DELETE", "old"],
    ] as const) {
      // No unique constraint here: the outer statement's conflict policy would override the trigger's.
      database.exec(`CREATE TEMP TRIGGER ${table}_${event} AFTER ${event} ON main.${table} BEGIN
        INSERT INTO changed_${table} SELECT ${of(row)}
        WHERE NOT EXISTS (SELECT 1 FROM changed_${table} WHERE ${isSame(row)}); END`);
    }
  }
}

/** Stops tracking changes. REQUIRES no open transaction. */
export function endCopy(database: SqliteDatabase): void {
  for (const table of NAMES) {
    for (const event of ["INSERT", "UPDATE", "DELETE"]) {
      database.exec(`DROP TRIGGER IF EXISTS temp.${table}_${event}`);
    }
    database.exec(`DROP TABLE IF EXISTS temp.changed_${table}`);
  }
}

export class DatabaseCopy {
  readonly #database: SqliteDatabase;
  readonly #rollback: SqliteStatement;
  readonly #tables: readonly TableCopy[];
  readonly #sideRows: SqliteStatement;
  #lastSideRow: SqlValue[] = ["", -1, -1, NO_BYTES];
  /** An estimate of the pages written, which the caller resets. */
  readonly unsynced = { pages: 0 };

  /** REQUIRES: beginCopy. */
  constructor(database: SqliteDatabase) {
    this.#database = database;
    this.#rollback = database.prepare("ROLLBACK");
    this.#tables = NAMES.map((table) => new TableCopy(database, table, this.unsynced));
    this.#sideRows = database.prepare(SIDE_ROWS);
  }

  /**
   * Applies the pending changes, and copies at least `rows` rows. Returns false when the copy is complete.
   * REQUIRES no open transaction. @throws SqliteError also if too many changes are pending.
   */
  step(rows: number): boolean {
    return this.#inTransaction(() => {
      const followed = { rows: 0, bytes: 0 };
      const areBehind = this.#tables.map((table) => table.follow(followed));
      // Each change may be a new row ahead of the scan, which must outrun them.
      const scanned = followed.rows === 0 ? rows : Math.max(rows, ROWS_MIN) + followed.rows;
      const bytes = scanned * ROW_BYTES + followed.bytes;
      const isCopying = this.#tables.some((table) => table.copy(scanned, bytes));
      return isCopying || areBehind.includes(true) || this.#checkSideRows(2 * scanned);
    });
  }

  /** True if more are left. REQUIRES no pending changes. */
  #checkSideRows(rows: number): boolean {
    const found = this.#sideRows.all(...this.#lastSideRow, rows);
    for (const { isCopied, ...name } of found) {
      if (isCopied !== 1) throw new SqliteError("corrupt", "the copy lacks a side row");
      this.#lastSideRow = Object.values(name);
    }
    return found.length === rows;
  }

  /** Copies the counters. False if the row counts of the two files differ. REQUIRES: `step` just returned false. */
  finish(): boolean {
    return this.#inTransaction(() => {
      this.#database.exec(`DELETE FROM ${COPY}.counter;
        INSERT INTO ${COPY}.counter SELECT * FROM main.counter`);
      return this.#tables.every((table) => table.isWhole);
    });
  }

  #inTransaction<T>(act: () => T): T {
    this.#database.exec("BEGIN");
    try {
      const result = act();
      this.#database.exec("COMMIT");
      return result;
    } catch (error) {
      rollBack(this.#rollback);
      throw error;
    }
  }
}

/** The index has a second copy of each key. On a mismatch a key is corrupt, and the file must stay (key-order.ts). */
function isNamed(table: Table, keys: readonly string[]): string {
  const isSame = ["place", ...keys].map((key) => `named.${key} = row.${key}`).join(" AND ");
  return `EXISTS (SELECT 1 FROM main.${table} AS named INDEXED BY ${table}_place WHERE ${isSame})`;
}

class TableCopy {
  /** Rows in the copy. */
  #rows = 0;
  readonly #keys: readonly string[];
  readonly #next: SqliteStatement;
  readonly #put: SqliteStatement;
  readonly #putBody: SqliteStatement;
  readonly #remove: SqliteStatement;
  readonly #changed: SqliteStatement;
  readonly #newestChange: SqliteStatement;
  readonly #forget: SqliteStatement;
  readonly #affected: SqliteStatement;
  readonly #counted: SqliteStatement | null;
  #last: readonly SqlValue[];
  #isCopied: boolean;
  readonly #unsynced: { pages: number };

  constructor(database: SqliteDatabase, table: Table, unsynced: { pages: number }) {
    this.#unsynced = unsynced;
    this.#keys = Object.keys(TABLES[table]);
    this.#last = Object.values(TABLES[table]);
    // Large bodies are copied with their rows.
    this.#isCopied = table === "large_body";
    const names = this.#keys.join(", ");
    const marks = this.#keys.map(() => "?").join(", ");
    const isIt = this.#keys.map((key) => `${key} = ?`).join(" AND ");
    const hasBodies = table === "record" || table === "aside";
    const bytesOf = (row: string): string =>
      `ifnull((SELECT length(body) FROM main.large_body AS large WHERE large.sequence = ${row}.sequence), 0)`;
    this.#next = database.prepare(
      `SELECT ${names}, ${hasBodies ? `sequence, CASE length(body) WHEN 0 THEN head END AS bodiless, ${bytesOf("row")}` : "0"} AS bytes,
         ${hasBodies ? isNamed(table, this.#keys) : "1"} AS isNamed
       FROM main.${table} AS row WHERE (${names}) > (${marks}) ORDER BY ${names} LIMIT ?`,
    );
    this.#put = database.prepare(
      `INSERT INTO ${COPY}.${table} SELECT * FROM main.${table} WHERE ${isIt}`,
    );
    // A body that changed since the copy began may already be there.
    this.#putBody = database.prepare(
      `INSERT INTO ${COPY}.large_body SELECT * FROM main.large_body AS large WHERE sequence = ?
       AND NOT EXISTS (SELECT 1 FROM ${COPY}.large_body AS copied WHERE copied.sequence = large.sequence)`,
    );
    this.#remove = database.prepare(`DELETE FROM ${COPY}.${table} WHERE ${isIt}`);
    this.#changed = database.prepare(
      `SELECT rowid AS id, ${names}, ${table === "large_body" ? bytesOf("changed") : "0"} AS bytes
       FROM temp.changed_${table} AS changed ORDER BY rowid LIMIT ?`,
    );
    this.#newestChange = database.prepare(`SELECT max(rowid) AS id FROM temp.changed_${table}`);
    this.#forget = database.prepare(`DELETE FROM temp.changed_${table} WHERE ${isIt}`);
    this.#affected = database.prepare("SELECT changes() AS rows");
    const counted = COUNTED[table];
    this.#counted = counted === undefined ? null : database.prepare(counted);
  }

  /** Whether the copy has as many rows as the original. */
  get isWhole(): boolean {
    return this.#counted === null || this.#counted.get()?.["rows"] === this.#rows;
  }

  copy(rows: number, bytesMax: number): boolean {
    if (this.#isCopied) return false;
    const found = this.#next.all(...this.#last, rows);
    let bytes = 0;
    for (const row of found) {
      if (row["isNamed"] !== 1) throw new SqliteError("disordered", "a key is corrupt");
      if (row["bytes"] === 0 && hasValue(row["bodiless"])) {
        throw new SqliteError("corrupt", "the value of a row cannot be found");
      }
      const name = this.#nameOf(row);
      this.#put.run(...name);
      if (row["bytes"] !== 0) this.#putBody.run(row["sequence"] ?? null);
      this.#rows++;
      this.#last = name;
      bytes += Number(row["bytes"]);
      this.#unsynced.pages += 1 + Number(row["bytes"]) / ROW_BYTES;
      if (bytes >= bytesMax) return true;
    }
    this.#isCopied = found.length < rows;
    return true;
  }

  /** Applies the oldest changes, and adds them to `followed`. True if more may be left. */
  follow(followed: { rows: number; bytes: number }): boolean {
    const changed = this.#changed.all(FOLLOWED_MAX.rows);
    if (Number(this.#newestChange.get()?.["id"]) - Number(changed[0]?.["id"]) >= CHANGES_MAX) {
      throw new SqliteError("other", "rows change faster than they are copied");
    }
    for (const row of changed) {
      followed.rows++;
      const name = this.#nameOf(row);
      this.#forget.run(...name);
      // The scan has yet to reach this row.
      if (!this.#isCopied && compareNames(name, this.#last) > 0) continue;
      this.#remove.run(...name);
      this.#rows -= this.#changes();
      this.#put.run(...name);
      this.#rows += this.#changes();
      followed.bytes += Number(row["bytes"]);
      this.#unsynced.pages += 1 + Number(row["bytes"]) / ROW_BYTES;
      if (followed.bytes >= FOLLOWED_MAX.bytes) return true;
    }
    return changed.length === FOLLOWED_MAX.rows;
  }

  #nameOf(row: SqlRow): SqlValue[] {
    return this.#keys.map((key) => row[key] ?? null);
  }

  #changes(): number {
    return Number(this.#affected.get()?.["rows"]);
  }
}

/** Judges by the head. False if that is unreadable. */
function hasValue(head: SqlValue | undefined): boolean {
  if (!isBytes(head)) return false;
  try {
    return decodeHead(unpackHead(head).head).siblings.some(({ valueBytes }) => valueBytes > 0);
  } catch {
    return false;
  }
}

/** In SQLite's order. */
function compareNames(a: readonly SqlValue[], b: readonly SqlValue[]): number {
  for (const [i, value] of a.entries()) {
    const order = compareValues(value, b[i] ?? null);
    if (order !== 0) return order;
  }
  return 0;
}

function compareValues(a: SqlValue, b: SqlValue): number {
  if (typeof a === "number" && typeof b === "number") return a - b;
  const bytes = (value: SqlValue): Uint8Array =>
    isBytes(value) ? value : utf8Encode(String(value));
  return compareBytes(bytes(a), bytes(b));
}
