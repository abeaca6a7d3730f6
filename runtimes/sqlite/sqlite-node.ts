import process from "node:process";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { createDriver, type DriverOptions } from "./sqlite-connection.ts";

/**
 * The driver on Deno, and the fallback on Node where better-sqlite3 does not load.
 * @throws Error where the runtime has no node:sqlite (Node before 22.5).
 */
export async function loadNodeSqlite({ ownsProcess }: DriverOptions = {}): Promise<SqliteDriver> {
  const { DatabaseSync } = await import("node:sqlite").catch((cause: unknown) => {
    throw new Error(
      `Cannot load node:sqlite on Node ${process.versions.node}: Gyre needs Node 22.13 or newer.`,
      { cause },
    );
  });
  class Database extends DatabaseSync {
    /** Deno's `exec` stops at a statement's first row, and this pragma yields a row for each page that it frees. */
    override exec(sql: string): void {
      if (sql.startsWith("PRAGMA incremental_vacuum")) this.prepare(sql).all();
      else super.exec(sql);
    }
  }
  const open = (path: string, readOnly = false): Database => new Database(path, { readOnly });
  const sharing = { openUri: open, library: { kind: "node:sqlite" } } as const;
  return createDriver("node:sqlite", open, ownsProcess ? sharing : undefined);
}
