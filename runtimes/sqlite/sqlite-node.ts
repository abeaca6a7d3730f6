import process from "node:process";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { openSqlite } from "./sqlite-connection.ts";

/**
 * The driver on Deno, and the fallback on Node where better-sqlite3 does not load.
 * @throws Error where the runtime has no node:sqlite (Node before 22.5).
 */
export async function loadNodeSqlite(): Promise<SqliteDriver> {
  const { DatabaseSync } = await import("node:sqlite").catch((cause: unknown) => {
    throw new Error(
      `Cannot load node:sqlite on Node ${process.versions.node}: Gyre needs Node 22.13 or newer.`,
      { cause },
    );
  });
  const probe = new DatabaseSync(":memory:");
  const row = probe.prepare("SELECT sqlite_version() AS version").get() as { version: string };
  probe.close();
  return {
    name: `node:sqlite, SQLite ${row.version}`,
    // Its own backup is not used: it runs on another thread with the same connection, and a concurrent write sometimes
    // makes it fail with "not an error" (Node 24.21).
    open: (path, { readOnly } = { readOnly: false }) =>
      openSqlite(path, { readOnly }, () => new DatabaseSync(path, { readOnly })),
  };
}
