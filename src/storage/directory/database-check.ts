/**
 * Decides whether a closed database is damaged. Nothing else may: a bug or a lack of memory can cause the same errors
 * as damage, on all owners at once, and SQLite reports a read that fails with EIO as corruption.
 *
 * So an error proves little, even here. Proof is a fault in bytes that were read: a wrong checksum, or a finding of
 * SQLite's integrity check. Some damage only ever shows as an error, however, such as a broken first page. An error
 * counts if each of several attempts ends in it at the same step, while plain reads of the whole file and its log
 * succeed in between.
 */

import { counted } from "../../core/base/counted.ts";
import { type SqliteDatabase, SqliteError } from "../../env/sqlite.ts";
import { NODE_META } from "../contract/meta-names.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { FAILED_READ_FAULT, UNREAD_POINTER_MAP_FAULT } from "../repair/sqlite-count.ts";
import { RowChecksum } from "../tables/checksum.ts";
import { formatByTables } from "../tables/format-by-tables.ts";
import { bytesOf, numberOf, unpackHead } from "../tables/row-bytes.ts";
import { APPLICATION_ID, PAGE_BYTES, pragmaNumber, SCHEMA_VERSION } from "../tables/schema.ts";
import { damagedMeta, isMetaComplete } from "../tables/sqlite-meta.ts";
import { DirectoryLostError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { bytesByHeader, HEADER_BYTES, hasUnknownVersions } from "./file-header.ts";
import { reading } from "./reading.ts";
import { TableWalk } from "./table-walk.ts";

type Parts = Pick<DataDirectoryOptions, "path" | "files" | "driver" | "hasher" | "onLongStep">;

/** `sound`: everything was read, and nothing is wrong. `unknown`: the check could not tell, and `reason` says why. */
export type Verdict =
  { readonly state: "sound" } | { readonly state: "damaged" | "unknown"; readonly reason: string };

/** An attempt that ended in an error. `ambiguous`: damage may have caused it. `failed`: something else did. */
interface Interruption {
  readonly state: "ambiguous" | "failed";
  readonly reason: string;
}

/** Each stops at the first fault. If all end in errors that prove nothing, the verdict is `unknown`. */
const ATTEMPTS = 3;
/** The size of a plain read. */
const PIECE_BYTES = 16 * PAGE_BYTES;

/** Reads the whole file, and changes nothing. REQUIRES: this process has no connection to it. */
export function checkDatabase(parts: Parts): Verdict {
  const interruptions: Interruption[] = [];
  for (;;) {
    const result = attempt(parts, interruptions.length > 0);
    if (!isInterruption(result)) return result;
    if (interruptions.push(result) < ATTEMPTS) continue;
    const { reason } = result;
    if (interruptions.every((each) => each.state === "ambiguous" && each.reason === reason))
      return damaged(reason);
    return { state: "unknown", reason: `its reads keep failing: ${reason}` };
  }
}

function attempt(parts: Parts, isRepeated: boolean): Verdict | Interruption {
  try {
    const reason = visibleDamage(parts) ?? headerDamage(parts);
    if (reason !== null) return damaged(reason);
    parts.onLongStep?.("checking");
    if (isRepeated) readPlainly(parts);
    return examine(parts);
  } catch (error) {
    if (!isFileError(error)) throw error;
    return { state: "failed", reason: error.message };
  }
}

/** Damage that is visible without opening. SQLite would treat an empty file as a new database and delete its log. */
export function visibleDamage({ path, files }: Pick<Parts, "path" | "files">): string | null {
  const file = `${path}/gyre.db`;
  const bytes = files.sizeBytes(file);
  if (bytes === undefined) return "the file is missing";
  if (bytes === 0) return "the file is empty";
  // If there is a log, the missing pages may be in it.
  const isAlone = (files.sizeBytes(`${file}-wal`) ?? 0) === 0;
  const wanted = bytesByHeader(files.readPart(file, 0, HEADER_BYTES));
  return isAlone && bytes < wanted
    ? `it has ${counted(bytes, "byte")}, its header says ${wanted}`
    : null;
}

function headerDamage({ path, files }: Parts): string | null {
  const header = files.readPart(`${path}/gyre.db`, 0, HEADER_BYTES);
  const isShort = header !== undefined && header.length < HEADER_BYTES;
  return isShort || hasUnknownVersions(header) ? "its header is damaged" : null;
}

function isInterruption(result: Verdict | Interruption): result is Interruption {
  return result.state === "ambiguous" || result.state === "failed";
}

/** @throws the error of a failed read, which SQLite hides. */
function readPlainly({ path, files }: Parts): void {
  for (const file of [`${path}/gyre.db`, `${path}/gyre.db-wal`]) {
    const bytes = files.sizeBytes(file) ?? 0;
    for (let at = 0; at < bytes; at += PIECE_BYTES) files.readPart(file, at, PIECE_BYTES);
  }
}

/** An error of the system, as opposed to a bug or a replaced directory. */
function isFileError(error: unknown): error is Error {
  if (!(error instanceof Error) || error instanceof DirectoryLostError) return false;
  return !(error instanceof TypeError || error instanceof RangeError);
}

type Step = (database: SqliteDatabase, parts: Parts) => Verdict | Interruption | null;

/** The quick ones come first. A step returns null if it finds nothing. */
const STEPS: Readonly<Record<string, Step>> = {
  "table definitions": checkTables,
  "meta rows": checkMeta,
  structure: checkStructure,
  rows: checkRows,
  "other rows": checkOtherRows,
};

function examine(parts: Parts): Verdict | Interruption {
  let current = "header";
  try {
    return reading(parts, `${parts.path}/gyre.db`, (database) => {
      // As the node's connection, which would otherwise fail on pages that this one accepts.
      database.exec("PRAGMA cell_size_check=ON");
      for (const [name, step] of Object.entries(STEPS)) {
        current = name;
        const result = step(database, parts);
        if (result !== null) return result;
      }
      return { state: "sound" };
    });
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    const reason = `${error.message} (in its ${current})`;
    return { state: isDamage(error) ? "ambiguous" : "failed", reason };
  }
}

function damaged(reason: string): Verdict {
  return { state: "damaged", reason };
}

function checkTables(database: SqliteDatabase): Verdict | null {
  const format = formatByTables(database);
  if (format === 0) return damaged("it has no tables");
  if (format !== null) return null;
  const version = pragmaNumber(database, "user_version");
  if (version > SCHEMA_VERSION && pragmaNumber(database, "application_id") === APPLICATION_ID)
    return { state: "unknown", reason: `its format is ${version}, which needs a newer Gyre` };
  return damaged("the definitions of its tables are damaged");
}

function checkMeta(database: SqliteDatabase, { hasher }: Parts): Verdict | null {
  if (database.prepare("SELECT * FROM counter WHERE id = 0").get() === undefined)
    return damaged("the counter row is missing");
  if (damagedMeta(database, hasher).length > 0)
    return damaged("a meta row's checksum does not match");
  const hasOwner = database.prepare("SELECT 1 FROM meta WHERE name = ?").get(NODE_META);
  return hasOwner && isMetaComplete(database) ? null : damaged("meta rows are missing or stale");
}

/** Only the first fault counts: after a page that could not be read, SQLite reports its children as unused. */
function checkStructure(database: SqliteDatabase): Verdict | Interruption | null {
  const fault = String(database.prepare("PRAGMA integrity_check(1)").get()?.["integrity_check"]);
  if (fault === "ok") return null;
  const reason = fault.replaceAll("\n", " ");
  if (FAILED_READ_FAULT.test(fault)) return { state: "failed", reason };
  return UNREAD_POINTER_MAP_FAULT.test(fault) ? { state: "ambiguous", reason } : damaged(reason);
}

function checkRows(database: SqliteDatabase, { hasher }: Parts): Verdict | Interruption | null {
  const checksum = new RowChecksum(hasher);
  const walk = new TableWalk(database, "record", ["namespace", "key"], ["place", "sequence"]);
  let number = 0;
  for (let rows = walk.next(); rows.length > 0; rows = walk.next()) {
    for (const row of rows) {
      number++;
      if (row["head"] === undefined) return unparsable("record", number);
      const isIntact = checksum.matches({
        namespace: numberOf(row["namespace"]),
        key: bytesOf(row["key"]),
        position: numberOf(row["place"]),
        sequence: numberOf(row["sequence"]),
        ...unpackHead(row["head"]),
      });
      if (!isIntact) return damaged("a row's checksum does not match");
    }
  }
  return null;
}

/** A wrong checksum in these tables is no fault of the file: it fails no statement, and may stay for good. */
function checkOtherRows(database: SqliteDatabase): Interruption | null {
  const sql =
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND (name = 'aside' OR name GLOB 'restored_*')";
  for (const table of database
    .prepare(sql)
    .all()
    .map(({ name }) => String(name))) {
    const names = table.includes("aside") ? ["namespace", "key", "shelf"] : ["namespace", "key"];
    const walk = new TableWalk(database, table, names, ["place", "sequence"]);
    let number = 0;
    for (let rows = walk.next(); rows.length > 0; rows = walk.next()) {
      number += rows.length;
      if (rows.some((row) => row["head"] === undefined)) return unparsable(table, number);
    }
  }
  return null;
}

function unparsable(table: string, number: number): Interruption {
  return { state: "ambiguous", reason: `SQLite cannot parse row ${number} of the table ${table}` };
}
