import process from "node:process";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import { isBytes } from "../../src/core/base/bytes.ts";
import type { SqliteDriver, SqlValue } from "../../src/env/sqlite.ts";
import type { LibraryDatabase, LibraryStatement } from "./library.ts";
import { createDriver, type DriverOptions } from "./sqlite-connection.ts";

/**
 * Node 22 hands SQLite the address of a blob's bytes, and SQLite binds a null address as NULL. An empty array has no
 * address if its buffer is empty too, as when it was read from a row. This one has an address.
 */
const EMPTY_BLOB = new Uint8Array(new ArrayBuffer(1), 0, 0);

/**
 * The driver on Deno, and the fallback on Node where better-sqlite3 does not load.
 * @throws Error where the runtime has no node:sqlite (Node before 22.5).
 */
export async function loadNodeSqlite({ ownsProcess }: DriverOptions = {}): Promise<SqliteDriver> {
  const library = loadWithoutWarning();
  if (library === undefined) {
    throw new Error(
      `Cannot load node:sqlite on Node ${process.versions.node}: Gyre needs Node 22.13 or newer.`,
    );
  }
  const { DatabaseSync } = library;
  const open = (path: string, readOnly = false): LibraryDatabase =>
    wrap(new DatabaseSync(path, { readOnly }));
  const sharing = { openUri: open, library: { kind: "node:sqlite" } } as const;
  return createDriver("node:sqlite", open, ownsProcess ? sharing : undefined);
}

/** Node 22 warns that the module is experimental, in plain text among a command's output or a node's JSON lines. */
function loadWithoutWarning(): typeof import("node:sqlite") | undefined {
  const { emitWarning } = process;
  // Loading is synchronous, so no other warning is lost.
  process.emitWarning = () => undefined;
  try {
    return process.getBuiltinModule?.("node:sqlite");
  } finally {
    process.emitWarning = emitWarning;
  }
}

function wrap(database: DatabaseSync): LibraryDatabase {
  // Deno would block for 5 s on a locked database. The other libraries report it at once.
  database.exec("PRAGMA busy_timeout=0");
  return {
    exec: (sql) => {
      // Deno's `exec` stops at a statement's first row, and this pragma yields a row for each page that it frees.
      if (sql.startsWith("PRAGMA incremental_vacuum")) database.prepare(sql).all();
      else database.exec(sql);
    },
    prepare: (sql) => wrapStatement(database.prepare(sql)),
    close: () => database.close(),
    tidyRow: roundIntegers,
  };
}

function wrapStatement(statement: StatementSync): LibraryStatement {
  // Otherwise an integer above 2^53, which damage can leave in any row, throws. The other libraries round it.
  statement.setReadBigInts(true);
  return {
    run: (...values) => statement.run(...bindable(values)),
    get: (...values) => statement.get(...bindable(values)),
    all: (...values) => statement.all(...bindable(values)),
  };
}

/** Replaces the empty blobs in place. */
function bindable(values: SqlValue[]): SqlValue[] {
  for (let index = 0; index < values.length; index++) {
    const value = values[index];
    if (isBytes(value) && value.length === 0) values[index] = EMPTY_BLOB;
  }
  return values;
}

function roundIntegers(row: Record<string, SqlValue | bigint>): void {
  for (const column in row) {
    const value = row[column];
    if (typeof value === "bigint") row[column] = Number(value);
  }
}
