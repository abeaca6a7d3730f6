/**
 * Bodies that do not fit in their row's page are stored in the table `large_body`, keyed by the row's unique sequence.
 * In a WITHOUT ROWID table, SQLite reads all overflow pages of a row just to compare its key
 * (https://www.sqlite.org/withoutrowid.html, section 4). With 1 MiB values inline, every lookup read megabytes.
 *
 * Bodies that reference value files (LARGE_VALUE_BYTES) are stored here too, however short, together with the total
 * size of their values.
 */
import { INLINE_BYTES_MAX } from "../../core/base/limits.ts";
import type { DiskRow } from "../../env/disk.ts";
import type { SqliteDatabase, SqliteStatement, SqlRow } from "../../env/sqlite.ts";
import { bytesOf } from "./row-bytes.ts";

const NO_BYTES = new Uint8Array(0);

/** SQL that selects `large` if the row's body is empty and is found in `large_body`, and `inline` otherwise. */
function wherever(table: string, large: string, inline: string): string {
  return `CASE length(${table}.body) WHEN 0 THEN
    ifnull((SELECT ${large} FROM large_body AS large WHERE large.sequence = ${table}.sequence), ${inline})
    ELSE ${inline} END`;
}

/** SQL for the body of a row of this table. */
export function bodyIn(table: string): string {
  return wherever(table, "large.body", `${table}.body`);
}

/** SQL for the body's length, which SQLite knows without reading it. */
export function bodyLengthIn(table: string): string {
  return wherever(table, "length(large.body)", `length(${table}.body)`);
}

/** SQL for the value bytes that the usage counter includes for a row (bodyBytesOf). */
export function bodyBytesIn(table: string): string {
  return wherever(table, "ifnull(large.bytes, length(large.body))", `length(${table}.body)`);
}

export class LargeBodies {
  readonly #get: SqliteStatement;
  readonly #put: SqliteStatement;
  readonly #delete: SqliteStatement;
  readonly #positionInRecord: SqliteStatement;
  readonly #positionInSideTable: SqliteStatement;

  constructor(database: SqliteDatabase) {
    this.#get = database.prepare(
      "SELECT body, bytes FROM large_body WHERE sequence = ? AND place = ?",
    );
    this.#put = database.prepare("INSERT OR REPLACE INTO large_body VALUES (?, ?, ?, ?)");
    // A body whose position is corrupt cannot belong to any other row.
    this.#delete = database.prepare(
      "DELETE FROM large_body WHERE sequence = ? AND (place = ? OR typeof(place) <> 'integer')",
    );
    const place = (name: string): SqliteStatement =>
      database.prepare(`SELECT sequence, place FROM ${name} = ? AND length(body) = 0`);
    this.#positionInRecord = place("record WHERE namespace = ? AND key");
    this.#positionInSideTable = place("aside WHERE namespace = ? AND key = ? AND shelf");
  }

  /** Adds the row's large body, if any. Also matches the position: a corrupt sequence may be another row's. */
  complete(row: SqlRow): SqlRow {
    if (bytesOf(row["body"]).length > 0) return row;
    const large = this.#get.get(row["sequence"] ?? null, row["place"] ?? null);
    return large === undefined ? row : { ...row, ...large };
  }

  /** Returns the bytes to store in the row itself. */
  put(row: Pick<DiskRow, "position" | "sequence" | "body" | "valueBytes">): Uint8Array {
    if (row.valueBytes === undefined && row.body.length <= INLINE_BYTES_MAX) return row.body;
    this.#put.run(row.sequence, row.position, row.body, row.valueBytes ?? null);
    return NO_BYTES;
  }

  /** Deletes the large body of a row that is about to be replaced or deleted. `bytes` is its head and body size. */
  deleteOf(
    bytes: number | null | undefined,
    namespace: number,
    key: Uint8Array,
    sideTable?: string,
  ): void {
    if ((bytes ?? 0) <= INLINE_BYTES_MAX) return;
    this.delete(
      sideTable === undefined
        ? this.#positionInRecord.get(namespace, key)
        : this.#positionInSideTable.get(namespace, key, sideTable),
    );
  }

  /** Deletes the body with the row's sequence and position. */
  delete(row: SqlRow | undefined): void {
    if (row !== undefined) this.#delete.run(row["sequence"] ?? null, row["place"] ?? null);
  }
}
