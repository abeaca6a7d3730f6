/**
 * Repairs damage that has lost no row, by copying the rows into a new database. Indexes, the free list and the pointer
 * map are made anew, and the old ones are never read: SQLite cannot even drop an index that has a broken page.
 */
import { type SqliteDatabase, SqliteError } from "../../env/sqlite.ts";
import { formatByTables } from "../tables/format-by-tables.ts";
import { migrate, PAGE_BYTES, raiseFormat } from "../tables/schema.ts";
import { repairLargeBodies } from "./large-body-columns.ts";
import { whileSpilling } from "./spill.ts";

/** The schema name under which the damaged file is attached. */
const OLD = "damaged";
const TABLES_WITH_BODIES = ["record", "aside"];

/**
 * The first fault that `copyRows` would repair, or null. It blocks while it reads the whole file. The entries of the
 * indexes are not compared with the rows, because a restored node drops its indexes. @throws SqliteError
 */
export function structureFault(database: SqliteDatabase): string | null {
  // As the node's connection, which would otherwise fail on pages that this one accepts.
  database.exec("PRAGMA cell_size_check=ON");
  if (formatByTables(database) === null) return "the definitions of its tables are damaged";
  // SQLite ignores the case of a name, but restored-tables.ts looks up an index's definition by it.
  const index = database.prepare("SELECT 1 FROM sqlite_schema WHERE type = 'index' AND name = ?");
  if (TABLES_WITH_BODIES.some((table) => index.get(`${table}_place`) === undefined)) {
    return "the definition of an index is damaged";
  }
  const fault = String(database.prepare("PRAGMA quick_check(1)").get()?.["quick_check"]);
  if (fault !== "ok") return fault.replace(/^\*\*\*.*\n/, "").replaceAll("\n", " ");
  // No checksum covers this column, and a restored row finds its body by it.
  const hasMisplacedBody = (table: string): boolean => {
    const sql = `SELECT 1 ${largeBodiesOf(table, "main")} AND large.place IS NOT row.place LIMIT 1`;
    return database.prepare(sql).get() !== undefined;
  };
  return TABLES_WITH_BODIES.some(hasMisplacedBody) ? "a large body has a wrong position" : null;
}

/**
 * Fills a new, empty database with the rows of the file `from`. It syncs nothing and commits in steps, so the result
 * is unusable after an error or a crash. The caller must verify the rows. REQUIRES: `from` has no other
 * connection. @throws SqliteError
 */
export function copyRows(database: SqliteDatabase, from: string): void {
  database.exec(`PRAGMA locking_mode=EXCLUSIVE;
    PRAGMA page_size=${PAGE_BYTES};
    PRAGMA auto_vacuum=INCREMENTAL;
    PRAGMA synchronous=OFF`);
  migrate(database, false);
  database.prepare(`ATTACH ? AS ${OLD}`).run(from);
  const format = database.prepare(`PRAGMA ${OLD}.user_version`).get()?.["user_version"];
  const indexes = database
    .prepare("SELECT name, sql FROM main.sqlite_schema WHERE type = 'index'")
    .all();
  whileSpilling(database, () => {
    raiseFormat(database, Number(format));
    // Sorting the keys once is much faster than inserting each at a random place.
    for (const { name } of indexes) database.exec(`DROP INDEX main.${name}`);
    database.exec("DELETE FROM main.counter");
    const withBodies = [...TABLES_WITH_BODIES, ...createRestoredTables(database)];
    for (const table of [...withBodies, "meta", "counter"]) copyTable(database, table);
    for (const table of withBodies) {
      database.exec(`INSERT INTO main.large_body (sequence, place, body)
        SELECT row.sequence, row.place, CAST(large.body AS BLOB) ${largeBodiesOf(table, OLD)}`);
    }
    database.exec(`DETACH ${OLD}`);
    for (const { sql } of indexes) database.exec(String(sql));
    repairLargeBodies(database);
  });
}

/** Creates the tables in which the old file keeps the rows of a restore (restored-tables.ts). Returns their names. */
function createRestoredTables(database: SqliteDatabase): string[] {
  const tables = database
    .prepare(`SELECT name, sql FROM ${OLD}.sqlite_schema WHERE name GLOB 'restored_*'`)
    .all();
  for (const { name, sql } of tables) {
    // Neither a counter nor an index would reveal that such a table has lost rows.
    const fault = database.prepare(`PRAGMA ${OLD}.quick_check(${name})`).get()?.["quick_check"];
    if (fault !== "ok") throw new SqliteError("corrupt", `the table ${name} is damaged`);
    database.exec(String(sql));
  }
  return tables.map(({ name }) => String(name));
}

/** SQL that joins each `row` of a table in `main` with its `large` body in `schema`. */
function largeBodiesOf(table: string, schema: string): string {
  return `FROM main.${table} AS row NOT INDEXED CROSS JOIN ${schema}.large_body AS large
    WHERE length(row.body) = 0 AND large.sequence = row.sequence`;
}

/** Older formats lack some columns. The casts undo a flipped bit in a column's type. */
function copyTable(database: SqliteDatabase, table: string): void {
  const columnsIn = (schema: string) =>
    database.prepare(`PRAGMA ${schema}.table_info(${table})`).all();
  const present = columnsIn(OLD).map(({ name }) => String(name).toLowerCase());
  const columns = columnsIn("main").filter(({ name }) => present.includes(String(name)));
  const names = columns.map(({ name }) => name).join(", ");
  const values = columns.map(({ name, type }) => `CAST(${name} AS ${type})`).join(", ");
  database.exec(
    `INSERT INTO main.${table} (${names}) SELECT ${values} FROM ${OLD}.${table} NOT INDEXED`,
  );
}
