import type { Database, Statement } from "bun:sqlite";
import process from "node:process";
import { IN_MEMORY, type SqliteDriver } from "../../src/env/sqlite.ts";
import { detachBeforeExit } from "../system/exit.ts";
import type { LibraryDatabase } from "./library.ts";
import { isUriOfFile } from "./shared-file.ts";
import { createDriver, type DriverOptions } from "./sqlite-connection.ts";

/**
 * Closes the descriptor of a connection's database file. SQLite has had it since 3.48; that of macOS may be older.
 * Use it only in a process that is ending. Closing the connection closes the same number again, and another file may
 * have it by then.
 */
const SQLITE_FCNTL_NULL_IO = 43;
const SQLITE_FCNTL_PERSIST_WAL = 10;
const SQLITE_OK = 0;
/** SQLITE_OPEN_READWRITE, SQLITE_OPEN_CREATE and SQLITE_OPEN_URI. */
const OPEN_URI = 0x02 | 0x04 | 0x40;

/** The driver on Bun. */
export function loadBunSqlite({ ownsProcess }: DriverOptions = {}): Promise<SqliteDriver> {
  // Not an import, which would fail when an application is bundled for Node.
  const { Database } = process.getBuiltinModule("bun:sqlite") as typeof import("bun:sqlite");
  const open = (path: string, readOnly: boolean): LibraryDatabase => {
    const how = readOnly ? { readonly: true } : { create: true, readwrite: true };
    return wrap(new Database(path, how), !readOnly && path !== IN_MEMORY);
  };
  const openUri = (uri: string): LibraryDatabase =>
    wrap(new Database(uri, OPEN_URI), isUriOfFile(uri));
  const sharing = { openUri, library: { kind: "bun:sqlite", openFlags: OPEN_URI } } as const;
  return Promise.resolve(createDriver("bun:sqlite", open, ownsProcess ? sharing : undefined));
}

function wrap(database: Database, canWrite: boolean): LibraryDatabase {
  // A statement that is left open would keep the file open, and locked, until it is garbage-collected.
  const statements: Statement[] = [];
  const detach = (): boolean => {
    try {
      // With nothing left to copy, a close would still remove or truncate the log.
      database.run("PRAGMA journal_size_limit=-1");
      database.fileControl(SQLITE_FCNTL_PERSIST_WAL, 1);
      return database.fileControl(SQLITE_FCNTL_NULL_IO, 0) === SQLITE_OK;
    } catch {
      return false;
    }
  };
  if (canWrite) detachBeforeExit.add(detach);
  return {
    // Only this library refuses an empty list of statements.
    exec: (sql) => sql.trim() === "" || database.run(sql),
    prepare: (sql) => {
      const statement = database.prepare(sql);
      statements.push(statement);
      return statement;
    },
    close: () => {
      for (const statement of statements) statement.finalize();
      statements.length = 0;
      database.close(true);
      detachBeforeExit.delete(detach);
    },
  };
}
