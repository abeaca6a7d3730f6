import type { Database, Statement } from "bun:sqlite";
import process from "node:process";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { createDriver, type LibraryDatabase } from "./sqlite-connection.ts";

/** The driver on Bun. It has no incremental backup. */
export function loadBunSqlite(): Promise<SqliteDriver> {
  // Not an import, which would fail when an application is bundled for Node.
  const { Database } = process.getBuiltinModule("bun:sqlite") as typeof import("bun:sqlite");
  const driver = createDriver("bun:sqlite", (path, readOnly) => {
    const how = readOnly ? { readonly: true } : { create: true, readwrite: true };
    return closingStatements(new Database(path, how));
  });
  return Promise.resolve(driver);
}

/** A statement that is left open would keep the file open, and locked, until it is garbage-collected. */
function closingStatements(database: Database): LibraryDatabase {
  const statements: Statement[] = [];
  return {
    exec: (sql) => database.run(sql),
    prepare: (sql) => {
      const statement = database.prepare(sql);
      statements.push(statement);
      return statement;
    },
    close: () => {
      for (const statement of statements) statement.finalize();
      statements.length = 0;
      database.close(true);
    },
  };
}
