/**
 * Lets two connections of this process share a file that no other process can open. SQLite's VFS `unix-excl` takes one
 * POSIX lock for the whole process, and keeps the log's index in memory instead of a `-shm` file. Both live in static
 * variables of SQLite, so the connections must use the same copy of it. A VFS can be chosen only in a URI.
 */
import { randomUUID } from "node:crypto";
import type { LibraryDatabase } from "./library.ts";

export type OpenUri = (uri: string) => LibraryDatabase;

/** The URI of an existing file. SQLite decodes only percent signs, so every other character can stay. */
export function sharedUri(absolutePath: string): string {
  const path = absolutePath.replace(/[%?#]/g, (character) => encodeURIComponent(character));
  return `file://${path}?vfs=unix-excl&mode=rw`;
}

/** Whether `uri` is from `sharedUri`. The other URIs of this module are of in-memory databases. */
export function isUriOfFile(uri: string): boolean {
  return uri.startsWith("file://");
}

/** An in-memory database that all connections of one copy of SQLite can open, until the last of them closes. */
export interface Witness {
  readonly uri: string;
  close(): void;
}

/** @throws Error if the library takes no URIs. It then looks for a directory `file:`, and creates nothing. */
export function openWitness(open: OpenUri): Witness {
  const uri = `file:/gyre-${randomUUID()}?vfs=memdb`;
  const database = open(uri);
  database.exec("CREATE TABLE witness (a)");
  return { uri, close: () => database.close() };
}

/** Why this library cannot share a file between threads, as a clause for an operator, or null. */
export function findSharingObstacle(open: OpenUri): string | null {
  try {
    openWitness(open).close();
  } catch {
    return "its SQLite cannot open a database by URI";
  }
  let database: LibraryDatabase;
  try {
    database = open("file::memory:?vfs=unix-excl");
  } catch {
    return "SQLite has no VFS unix-excl on this platform";
  }
  const options = database.prepare("PRAGMA compile_options").all();
  database.close();
  return JSON.stringify(options).includes("THREADSAFE=0") ? "its SQLite is not thread-safe" : null;
}
