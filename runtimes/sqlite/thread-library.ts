/** Loads the node's SQLite library in the checkpoint thread. That runs as CommonJS, and so has `require`. */
import process from "node:process";
import type BetterSqlite3 from "better-sqlite3";
import type { ThreadLibrary } from "./checkpoint-protocol.ts";

export interface ThreadStatement {
  all(): unknown;
  /** Only bun:sqlite has it. An open statement would keep the file open there. */
  finalize?(): void;
}

export interface ThreadDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): ThreadStatement;
  close(): unknown;
}

export type OpenInThread = (uri: string) => ThreadDatabase;

/** @throws Error if the library does not load. */
export function loadThreadLibrary(library: ThreadLibrary): OpenInThread {
  switch (library.kind) {
    case "node:sqlite": {
      const { DatabaseSync } = require("node:sqlite") as typeof import("node:sqlite");
      return (uri) => new DatabaseSync(uri);
    }
    case "bun:sqlite": {
      const { Database } = process.getBuiltinModule("bun:sqlite") as typeof import("bun:sqlite");
      return (uri) => new Database(uri, library.openFlags);
    }
    case "installed better-sqlite3": {
      const Database = require(library.path) as typeof BetterSqlite3;
      return (uri) => new Database(uri, { timeout: 0 });
    }
    case "embedded better-sqlite3":
      return loadEmbedded(library.descriptor, library.script);
  }
}

/** The loader recognizes a file that it has loaded by its inode, so the thread gets the same copy of SQLite. */
function loadEmbedded(descriptor: number, script: string): OpenInThread {
  const addon = { exports: {} };
  process.dlopen(addon, `/dev/fd/${descriptor}`);
  const library = { exports: {} };
  new Function("module", "require", script)(library, require);
  const Database = library.exports as typeof BetterSqlite3;
  // `nativeBinding` also accepts a loaded addon, although its type allows only a path.
  const options = { timeout: 0, nativeBinding: addon.exports } as object as BetterSqlite3.Options;
  return (uri) => new Database(uri, options);
}
