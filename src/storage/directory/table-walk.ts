import { compareBytes, isBytes } from "../../core/base/bytes.ts";
import type { SqliteDatabase, SqliteStatement, SqlRow, SqlValue } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { bodyIn, bodyLengthIn } from "../tables/large-bodies.ts";

/** Limits for one event-loop turn, whichever is reached first. A single row may be larger. */
const SLICE_ROWS = 256;
const SLICE_BYTES = 2 ** 20;

/** Reads a table in primary key order, in slices, and continues past rows that SQLite cannot parse. */
export class TableWalk {
  readonly #database: SqliteDatabase;
  readonly #table: string;
  /** The primary key's columns. */
  readonly #names: readonly string[];
  readonly #columns: string;
  /** By SQL text. On Bun a statement holds memory until its connection closes. */
  readonly #statements = new Map<string, SqliteStatement>();
  /** The key to resume after; empty at the start. */
  #after: readonly SqlValue[] = [];
  /** Out-of-order keys seen since `#after`. Resuming from a corrupt key could lead back to the first row. */
  #strays: (readonly SqlValue[])[] = [];
  #portions: number[] = [];
  /** How many rows to read one by one, because a malformed row among them fails any read that includes it. */
  #singles = 0;

  /** `columns`: the columns to read besides the primary key, the head and the body. */
  constructor(
    database: SqliteDatabase,
    table: string,
    names: readonly string[],
    columns: readonly string[],
  ) {
    this.#database = database;
    this.#table = table;
    this.#names = names;
    this.#columns = [...names, ...columns, "head", `${bodyIn(table)} AS body`].join(", ");
  }

  /** Empty at the end. A malformed row is returned alone, with only its primary key. @throws SqliteError */
  next(): readonly SqlRow[] {
    if (this.#singles > 0) return this.#single();
    try {
      if (this.#portions.length === 0) this.#portions = this.#measure();
      const count = this.#portions.shift();
      return count === undefined ? [] : this.#pass(this.#read(this.#columns, count));
    } catch (error) {
      if (!isDamage(error)) throw error;
      this.#portions = [];
      this.#singles = SLICE_ROWS;
      return this.#single();
    }
  }

  #single(): readonly SqlRow[] {
    this.#singles--;
    const key = this.#read(this.#names.join(", "), 1);
    try {
      return this.#pass(this.#read(this.#columns, 1));
    } catch (error) {
      if (!isDamage(error)) throw error;
      return this.#pass(key);
    }
  }

  #pass(rows: readonly SqlRow[]): readonly SqlRow[] {
    for (const row of rows) {
      const key = this.#keyOf(row);
      if (compareKeys(key, this.#after) > 0) {
        this.#after = key;
        this.#strays = [];
      } else this.#strays.push(key);
    }
    return rows;
  }

  #keyOf(row: SqlRow): readonly SqlValue[] {
    return this.#names.map((name) => row[name] ?? null);
  }

  /** The row counts of the next slices. SQLite reports sizes without reading the values. */
  #measure(): number[] {
    const sizes = `${this.#names.join(", ")}, length(head) + ${bodyLengthIn(this.#table)} AS bytes`;
    return portions(this.#read(sizes, SLICE_ROWS).map((row) => Number(row["bytes"])));
  }

  /** `what` must include the primary key. */
  #read(what: string, limit: number): SqlRow[] {
    const names = this.#names.join(", ");
    const marks = this.#names.map(() => "?").join(", ");
    const where = this.#after.length === 0 ? "" : `WHERE (${names}) > (${marks})`;
    const sql = `SELECT ${what} FROM ${this.#table} ${where} ORDER BY ${names} LIMIT ?`;
    const strays = this.#strays;
    const statement = this.#statements.get(sql) ?? this.#database.prepare(sql);
    this.#statements.set(sql, statement);
    const rows = statement.all(...this.#after, limit + strays.length);
    if (strays.length === 0) return rows;
    const isStray = (row: SqlRow): boolean =>
      strays.some((stray) => compareKeys(stray, this.#keyOf(row)) === 0);
    return rows.filter((row) => !isStray(row)).slice(0, limit);
  }
}

/** SQLite's order for the types that keys use (side table names are ASCII). The empty key sorts first. */
function compareKeys(a: readonly SqlValue[], b: readonly SqlValue[]): number {
  for (const [index, value] of a.entries()) {
    const other = b[index] ?? null;
    if (other === null || value === null) return 1;
    const order =
      isBytes(value) && isBytes(other)
        ? compareBytes(value, other)
        : Number(value > other) - Number(value < other);
    if (order !== 0) return order;
  }
  return 0;
}

/** Splits rows into slices of at most SLICE_BYTES, or of one row. */
function portions(sizes: readonly number[]): number[] {
  const counts: number[] = [];
  let count = 0;
  let bytes = 0;
  for (const size of sizes) {
    if (count > 0 && bytes + size > SLICE_BYTES) {
      counts.push(count);
      count = 0;
      bytes = 0;
    }
    count++;
    bytes += size;
  }
  if (count > 0) counts.push(count);
  return counts;
}
