/** Infers the format from the tables, so that one flipped bit in the version number does not cost the database. */
import type { SqliteDatabase } from "../../env/sqlite.ts";

/** What each migration in schema.ts adds: a table, then its columns. A migration that adds none is undetectable. */
const STEPS: readonly (readonly string[])[] = [
  [
    "record namespace key place sequence head body",
    "aside namespace key shelf place sequence note head body",
    "meta name sum value",
    "counter id rows bytes sequence commits clean meta",
  ],
  ["large_body sequence place body"],
  ["counter sum"],
  ["large_body bytes"],
  ["counter kinds"],
  ["counter partition_keys"],
  ["counter machines"],
  ["counter cluster_version_9"],
];
/** Added without a migration. */
const OPTIONAL = "counter dead";

/** How many migrations produced these tables: 0 if there are none, null for an unknown or newer format. */
export function formatByTables(database: SqliteDatabase): number | null {
  const found = new Set(
    database
      .prepare(
        `SELECT name FROM sqlite_schema
         WHERE type = 'table' AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'restored_*'`,
      )
      .all()
      .flatMap(({ name }) => {
        const columns = database.prepare(`PRAGMA table_info("${name}")`).all();
        return columns.map((column) => `${name} ${column["name"]}`);
      }),
  );
  found.delete(OPTIONAL);
  const made = new Set<string>();
  if (found.size === 0) return 0;
  for (const [step, tables] of STEPS.entries()) {
    for (const table of tables) {
      const [name, ...columns] = table.split(" ");
      for (const column of columns) made.add(`${name} ${column}`);
    }
    if (made.size === found.size && [...made].every((column) => found.has(column))) return step + 1;
  }
  return null;
}
