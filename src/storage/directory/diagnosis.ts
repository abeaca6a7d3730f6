/** Facts about a closed database, for messages and for finding its owner. database-check.ts judges its health. */

import { byteString } from "../../core/base/bytes.ts";
import { type NodeId, parseNodeId } from "../../core/base/ids.ts";
import { type SqliteDatabase, SqliteError } from "../../env/sqlite.ts";
import { NODE_META } from "../contract/meta-names.ts";
import { bytesOf, numberOf } from "../tables/row-bytes.ts";
import { damagedMeta, isMetaComplete } from "../tables/sqlite-meta.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { HEADER_BYTES } from "./file-header.ts";
import type { BackupMeta } from "./manifest.ts";
import { reading } from "./reading.ts";

type Parts = Pick<DataDirectoryOptions, "path" | "files" | "driver" | "hasher">;

/** The number of hints, restored rows and quarantined rows. No co-owner need have them. Null if they are unreadable. */
export function countSideRows(parts: Parts): number | null {
  const sql = "SELECT count(*) AS rows FROM aside";
  try {
    return readingIfThere(parts, (database) => numberOf(database.prepare(sql).get()?.["rows"]));
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    return null;
  }
}

/** The node that the database `name` belongs to. Null if it cannot be read, or its meta rows are damaged. */
export function ownerOf(parts: Parts, name: string): NodeId | null {
  return fromMeta(parts, name, (meta) => {
    const owner = meta.get(NODE_META);
    return owner === undefined ? null : parseNodeId(byteString(owner));
  });
}

/** What `use` finds in the meta rows of the database `name`. Null if they cannot be read, or are damaged. */
export function fromMeta<T>(parts: Parts, name: string, use: (meta: BackupMeta) => T): T | null {
  const read = (database: SqliteDatabase): T | null => {
    if (damagedMeta(database, parts.hasher).length > 0 || !isMetaComplete(database)) return null;
    const select = database.prepare("SELECT value FROM meta WHERE name = ?");
    const get = (row: string): Uint8Array | undefined => {
      const found = select.get(row);
      return found === undefined ? undefined : bytesOf(found["value"]);
    };
    return use({ get });
  };
  try {
    return readingIfThere(parts, read, name);
  } catch (error) {
    // A column of the wrong type can break the code that reads it.
    if ([SqliteError, TypeError, RangeError].some((kind) => error instanceof kind)) return null;
    throw error;
  }
}

/** Null for a missing or empty file, whose log SQLite would delete. */
function readingIfThere<T>(
  parts: Parts,
  run: (database: SqliteDatabase) => T,
  name = "gyre.db",
): T | null {
  const file = `${parts.path}/${name}`;
  return (parts.files.sizeBytes(file) ?? 0) < HEADER_BYTES ? null : reading(parts, file, run);
}
