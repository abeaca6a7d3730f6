/**
 * Keeps the rows of a restored backup in separate tables. A restore marks the database (RESTORED_META), and the next
 * open renames the tables and creates empty ones in one transaction. A node with a million restored rows thus starts at
 * once, and cannot read them as its own. Replication then drains the tables row by row.
 */
import { bytesToHex } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { RestoredName, SideRow } from "../../env/disk.ts";
import type { SqliteDatabase, SqliteStatement, SqlRow } from "../../env/sqlite.ts";
import { RESTORED_MARK, RESTORED_META } from "../contract/meta-names.ts";
import type { LargeBodies } from "./large-bodies.ts";
import { bytesOf, numberOf, unpackHead } from "./row-bytes.ts";
import { metaSum } from "./sqlite-meta.ts";

/** The value of RESTORED_META once the tables are renamed. */
const RENAMED_MARK = 2;

const TABLES = ["record", "aside"] as const;
type Table = (typeof TABLES)[number];
/** SQL for a row's side table. */
const SIDE_TABLE: Readonly<Record<Table, string>> = { record: "''", aside: "shelf" };
const NO_NOTE = new Uint8Array(0);

/** Renames the tables after a restore. Drops them once they are drained, which only a complete `meta` can confirm. */
export function prepareRestoredTables(
  database: SqliteDatabase,
  hasher: Hasher,
  isMetaComplete: boolean,
  beforeRename?: () => void,
): void {
  const mark = markOf(database);
  const held = TABLES.flatMap((table) => heldTables(database, table));
  if (mark === RESTORED_MARK) {
    beforeRename?.();
    // Reset the meta checksum: after lost commits the rows may mix two points in time. The new actor makes that safe.
    const apart = new Uint8Array([RENAMED_MARK]);
    const sum = metaSum(hasher, RESTORED_META, apart);
    inOneTransaction(database, [
      // Repeated failed starts must not accumulate tables.
      ...held.filter((name) => isEmpty(database, name)).map(drop),
      ...TABLES.map((table) => rename(database, table, held)),
      "UPDATE counter SET rows = 0, bytes = 0, meta = NULL, sum = NULL WHERE id = 0",
      `UPDATE meta SET sum = x'${bytesToHex(sum)}', value = x'${bytesToHex(apart)}' WHERE name = '${RESTORED_META}'`,
    ]);
  } else if (mark === null && held.length > 0 && isMetaComplete) {
    inOneTransaction(database, held.map(drop));
  }
}

function inOneTransaction(database: SqliteDatabase, statements: readonly string[]): void {
  database.exec(["BEGIN IMMEDIATE", ...statements, "COMMIT"].join(";\n"));
}

function markOf(database: SqliteDatabase): number | null {
  const row = database.prepare("SELECT value FROM meta WHERE name = ?").get(RESTORED_META);
  return (row?.["value"] as Uint8Array | undefined)?.[0] ?? null;
}

/**
 * Renames a table, and recreates it and its index from their original SQL. The renamed table needs no index. Tables of
 * an unfinished earlier restore are kept, because a key in both may have siblings that exist nowhere else.
 */
function rename(database: SqliteDatabase, table: Table, held: readonly string[]): string {
  const [create, index] = [table, `${table}_place`].map((name) => {
    const row = database.prepare("SELECT sql FROM sqlite_schema WHERE name = ?").get(name);
    return String(row?.["sql"]);
  });
  let name = `restored_${table}`;
  for (let n = 2; held.includes(name); n++) name = `restored_${table}_${n}`;
  return `DROP INDEX ${table}_place; ALTER TABLE ${table} RENAME TO ${name}; ${create}; ${index}`;
}

function drop(name: string): string {
  return `DELETE FROM large_body WHERE sequence IN (SELECT sequence FROM ${name}); DROP TABLE ${name}`;
}

function isEmpty(database: SqliteDatabase, name: string): boolean {
  return database.prepare(`SELECT 1 FROM ${name} LIMIT 1`).get() === undefined;
}

/** Whether any restored tables exist, even empty ones that a crash left. */
export function hasRestoredTables(database: SqliteDatabase): boolean {
  return TABLES.some((table) => heldTables(database, table).length > 0);
}

/** One per restore: `restored_record`, `restored_record_2`, and so on. */
function heldTables(database: SqliteDatabase, table: Table): string[] {
  return database
    .prepare("SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB ?")
    .all(`restored_${table}*`)
    .map((row) => String(row["name"]));
}

interface HeldTable {
  readonly next: SqliteStatement;
  readonly delete: SqliteStatement;
  /** The raw identifying columns of the first row, whatever their types. */
  readonly first: SqliteStatement;
  /** Deletes by a full scan, because a lookup misses a row whose key is corrupt. */
  readonly deleteFound: SqliteStatement;
}

/** The restored rows that have yet to be drained. */
export class RestoredTables {
  /** Drained in order. */
  readonly #tables: readonly HeldTable[];
  readonly #large: LargeBodies;

  constructor(database: SqliteDatabase, large: LargeBodies) {
    this.#large = large;
    this.#tables = TABLES.flatMap((table) =>
      heldTables(database, table).map((name) => heldTable(database, name, SIDE_TABLE[table])),
    );
  }

  /** As Disk.restored. */
  next(limit: number): SideRow[] {
    for (const table of this.#tables) {
      const rows = table.next.all(limit);
      if (rows.length > 0) return rows.map((row) => rowOf(this.#large.complete(row)));
    }
    return [];
  }

  /** Deletes only the row that `next` returned: a corrupt key may equal that of a row that has yet to be drained. */
  delete({ sideTable, namespace, key, sequence }: RestoredName): void {
    const isGone = this.#tables.some((table) => {
      const [row] = table.delete.all(namespace, key, sideTable, sequence);
      this.#large.delete(row);
      return row !== undefined;
    });
    if (!isGone) this.#deleteFirst();
  }

  /** A row that no lookup finds would otherwise stay first forever. */
  #deleteFirst(): void {
    for (const { first, deleteFound } of this.#tables) {
      const row = first.get();
      if (row === undefined) continue;
      deleteFound.run(
        ...["namespace", "key", "shelf", "sequence"].map((name) => row[name] ?? null),
      );
      return;
    }
  }
}

function heldTable(database: SqliteDatabase, name: string, sideTable: string): HeldTable {
  return {
    next: database.prepare(`SELECT * FROM ${name} LIMIT ?`),
    delete: database.prepare(
      `DELETE FROM ${name} WHERE namespace = ? AND key = ? AND ${sideTable} = ? AND sequence = ? RETURNING sequence, place`,
    ),
    first: database.prepare(
      `SELECT namespace, key, ${sideTable} AS shelf, sequence FROM ${name} LIMIT 1`,
    ),
    deleteFound: database.prepare(
      `DELETE FROM ${name} NOT INDEXED
       WHERE +namespace IS ? AND +key IS ? AND +${sideTable} IS ? AND +sequence IS ?`,
    ),
  };
}

function rowOf(row: SqlRow): SideRow {
  return {
    sideTable: (row["shelf"] as string | undefined) ?? "",
    namespace: numberOf(row["namespace"]),
    key: bytesOf(row["key"]),
    position: numberOf(row["place"]),
    sequence: numberOf(row["sequence"]),
    note: (row["note"] as Uint8Array | undefined) ?? NO_NOTE,
    ...unpackHead(row["head"]),
    body: bytesOf(row["body"]),
  };
}
