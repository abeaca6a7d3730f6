/** What the drivers need of better-sqlite3, bun:sqlite and node:sqlite. */
import type { SqlValue } from "../../src/env/sqlite.ts";

/** Common to all three libraries. For a missing row one returns null, the others undefined. */
export interface LibraryStatement {
  run(...values: SqlValue[]): unknown;
  get(...values: SqlValue[]): unknown;
  all(...values: SqlValue[]): unknown[];
}

/** An open database of one of the libraries. */
export interface LibraryDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): LibraryStatement;
  close(): void;
  /** Converts the library's row to a SqlRow in place. */
  readonly tidyRow?: (row: Record<string, SqlValue>) => void;
}
