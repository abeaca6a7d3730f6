import { NO_INODES } from "../../src/env/files.ts";
import { SqliteError } from "../../src/env/sqlite.ts";
import { lackOfFiles } from "../system/open-files.ts";
import { userSuffix } from "../system/process-user.ts";

type Kind = SqliteError["kind"];

/** Primary result codes of SQLite, https://www.sqlite.org/rescode.html */
const KIND_OF_RESULT: ReadonlyMap<number, Kind> = new Map([
  [5, "busy"],
  [6, "busy"],
  [10, "io"],
  [11, "corrupt"],
  [13, "full"],
  [26, "not-a-database"],
]);

const KIND_OF_NAME: ReadonlyMap<string, Kind> = new Map([
  ["SQLITE_BUSY", "busy"],
  ["SQLITE_LOCKED", "busy"],
  ["SQLITE_IOERR", "io"],
  ["SQLITE_CORRUPT", "corrupt"],
  ["SQLITE_FULL", "full"],
  ["SQLITE_NOTADB", "not-a-database"],
]);

/** An expected page is missing: the file was truncated, but the disk has not failed. */
const SHORT_READ = 522;

/** SQLite's code for a write that exceeds a quota. It recognizes a full disk only by ENOSPC. */
const FAILED_WRITE = 778;

/** A database, its log and its shared memory. */
const DATABASE_FILES = 3;

/** The messages of sqlite3_errstr, which are all that Deno's node:sqlite provides. */
const KIND_OF_TEXT: readonly (readonly [string, Kind])[] = [
  ["database is locked", "busy"],
  ["database table is locked", "busy"],
  ["disk I/O error", "io"],
  ["database disk image is malformed", "corrupt"],
  ["malformed database schema", "corrupt"],
  ["database or disk is full", "full"],
  ["file is not a database", "not-a-database"],
];

/**
 * Normalizes the errors of four drivers: better-sqlite3 and bun:sqlite name the extended code (`SQLITE_IOERR_FSYNC`),
 * Node's node:sqlite gives its number, and Deno's only the message. `hasSpace` decides if a failed write means "full".
 */
export function toSqliteError(
  error: unknown,
  hasSpace: () => boolean = () => true,
  lacksInodes: () => boolean = () => false,
): SqliteError {
  if (error instanceof SqliteError) return error;
  const message = error instanceof Error ? error.message : String(error);
  // SQLite does not say why it could not open a file.
  const isUnopened = message.includes("unable to open database");
  const lack = isUnopened ? lackOfFiles(DATABASE_FILES) : null;
  if (isUnopened && lack === null && lacksInodes())
    return new SqliteError("full", `${message}: ${NO_INODES}`, { cause: error });
  const kind = isFailedWrite(error) && !hasSpace() ? "full" : kindOf(error, message);
  const user = /unable to open database|readonly database/.test(message) ? userSuffix() : "";
  const text = lack === null ? message + user : `${message}: ${lack.message}`;
  return new SqliteError(kind, text, { cause: error });
}

function isFailedWrite(error: unknown): boolean {
  const { code, errcode } = error as { readonly code?: unknown; readonly errcode?: unknown };
  return errcode === FAILED_WRITE || code === "SQLITE_IOERR_WRITE";
}

function kindOf(error: unknown, message: string): Kind {
  const { code, errcode } = error as { readonly code?: unknown; readonly errcode?: unknown };
  if (errcode === SHORT_READ || code === "SQLITE_IOERR_SHORT_READ") return "corrupt";
  if (typeof errcode === "number") {
    const kind = KIND_OF_RESULT.get(errcode & 0xff);
    if (kind !== undefined) return kind;
  }
  if (typeof code === "string" && code.startsWith("SQLITE_")) {
    const primary = code.split("_").slice(0, 2).join("_");
    const kind = KIND_OF_NAME.get(primary);
    if (kind !== undefined) return kind;
  }
  for (const [text, kind] of KIND_OF_TEXT) if (message.includes(text)) return kind;
  return "other";
}
