/** Read-only examinations of a closed database, before a start decides to move it aside. */

import { byteString } from "../../core/base/bytes.ts";
import { type NodeId, parseNodeId } from "../../core/base/ids.ts";
import { type SqliteDatabase, SqliteError } from "../../env/sqlite.ts";
import { NODE_META } from "../contract/meta-names.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { RowChecksum } from "../tables/checksum.ts";
import { formatByTables } from "../tables/format-by-tables.ts";
import { bytesOf, numberOf, unpackHead } from "../tables/row-bytes.ts";
import { pragmaNumber, SCHEMA_VERSION } from "../tables/schema.ts";
import { damagedMeta, isMetaComplete } from "../tables/sqlite-meta.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { HEADER_BYTES, hasUnknownVersions } from "./file-header.ts";
import { TableWalk } from "./table-walk.ts";

type Parts = Pick<DataDirectoryOptions, "path" | "files" | "driver" | "hasher" | "onLongStep">;

/**
 * Describes the first damage in the file, or returns null if there is none or the file cannot be examined. A bug or a
 * lack of memory can cause the same errors as damage, on all owners at once, so only this proves the file at fault.
 * Reads the whole file.
 */
export function findDamage(parts: Parts): string | null {
  const header = parts.files.readPart(`${parts.path}/gyre.db`, 0, HEADER_BYTES);
  if (hasUnknownVersions(header)) return "its header is damaged";
  parts.onLongStep?.("checking");
  try {
    return reading(parts, (database) => damageIn(database, parts));
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    return isDamage(error) ? error.message : null;
  }
}

/** The number of hints, restored rows and quarantined rows. No co-owner need have them. Null if they are unreadable. */
export function countSideRows(parts: Parts): number | null {
  const sql = "SELECT count(*) AS rows FROM aside";
  try {
    return reading(parts, (database) => numberOf(database.prepare(sql).get()?.["rows"]));
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    return null;
  }
}

/** The node that the database `name` belongs to. Null if it cannot be read, or its meta rows are damaged. */
export function ownerOf(parts: Parts, name: string): NodeId | null {
  const read = (database: SqliteDatabase): NodeId | null => {
    if (damagedMeta(database, parts.hasher).length > 0 || !isMetaComplete(database)) return null;
    const row = database.prepare("SELECT value FROM meta WHERE name = ?").get(NODE_META);
    return row === undefined ? null : parseNodeId(byteString(bytesOf(row["value"])));
  };
  try {
    return reading(parts, read, name);
  } catch (error) {
    // A column of the wrong type can break the code that reads it.
    if ([SqliteError, TypeError, RangeError].some((kind) => error instanceof kind)) return null;
    throw error;
  }
}

function damageIn(database: SqliteDatabase, { hasher }: Parts): string | null {
  if (pragmaNumber(database, "user_version") > SCHEMA_VERSION) return null;
  if (formatByTables(database) === null) return "the definitions of its tables are damaged";
  const fault = String(database.prepare("PRAGMA integrity_check(1)").get()?.["integrity_check"]);
  if (fault !== "ok") return fault.replaceAll("\n", " ");
  const checksum = new RowChecksum(hasher);
  const walk = new TableWalk(database, "record", ["namespace", "key"], ["place", "sequence"]);
  for (let rows = walk.next(); rows.length > 0; rows = walk.next()) {
    const areIntact = rows.every((row) =>
      checksum.matches({
        namespace: numberOf(row["namespace"]),
        key: bytesOf(row["key"]),
        position: numberOf(row["place"]),
        sequence: numberOf(row["sequence"]),
        ...unpackHead(row["head"]),
      }),
    );
    if (!areIntact) return "a row's checksum does not match";
  }
  return null;
}

/** Null for a missing or empty file, whose log SQLite would delete. Leaves no files behind. */
function reading<T>(
  { path, files, driver }: Parts,
  run: (database: SqliteDatabase) => T,
  name = "gyre.db",
): T | null {
  const file = `${path}/${name}`;
  if ((files.sizeBytes(file) ?? 0) < HEADER_BYTES) return null;
  const made = ["-wal", "-shm"].filter((suffix) => !files.exists(file + suffix));
  const database = driver.open(file, { readOnly: true });
  try {
    return run(database);
  } finally {
    database.close();
    for (const suffix of made) files.remove(file + suffix);
  }
}
