/** Checks and counts a whole database that may have lost commits, or parts of them. */
import type { SqliteDatabase, SqliteStatement } from "../../env/sqlite.ts";
import type { Counters } from "../tables/counter-row.ts";
import { bodyBytesIn } from "../tables/large-bodies.ts";
import { LOCAL_BYTES } from "../tables/row-bytes.ts";
import type { SqliteSideTables } from "../tables/sqlite-side-tables.ts";
import { repairLargeBodies } from "./large-body-columns.ts";
import { isDamage } from "./malformed-rows.ts";

/** One check stops after this many faults. */
const FAULTS_MAX = 100;
/** A row with a non-BLOB value fails its checksum and is repaired individually. */
const ROW_FAULT = /^non-BLOB value in \w+\.(?:note|head|body)$/;
/** No row depends on the pointer map, and copying the database rebuilds it (database-space.ts). */
const POINTER_MAP_FAULT = /: (?:Bad ptr map entry|Failed to read ptrmap) key=/;

/** How a check reports a page that the disk did not return. The faults that follow may be its consequences. */
export const FAILED_READ_FAULT = /unable to get the page|failed to get page/;
/** The same words stand for a failed read and for an invalid entry. */
export const UNREAD_POINTER_MAP_FAULT = /Failed to read ptrmap/;

/** A check could not read a page, and so says nothing about the database. */
export class UnreadPageError extends Error {
  override readonly name = "UnreadPageError";
}

/** `integrity_check` also compares each index with its table, which takes several times as long. */
export type StructureCheck = "quick_check" | "integrity_check";

interface Recount extends Pick<Counters, "rows" | "bytes" | "sequence"> {
  readonly isPointerMapDamaged: boolean;
}

/** Checks the structure only, not the content of the rows. */
function faultsIn(database: SqliteDatabase, check: StructureCheck): string[] {
  return (
    database
      .prepare(`PRAGMA ${check}(${FAULTS_MAX})`)
      .all()
      // SQLite reports all page faults in one string, under a heading.
      .flatMap((row) => String(row[check]).split("\n"))
      .filter((fault) => fault !== "ok" && !fault.startsWith("***"))
  );
}

/**
 * Repairs `large_body`, and recounts the records and the side tables. Null if the structure seems broken. A failed read
 * can look the same, so an attempt that may have met one is repeated once. @throws UnreadPageError
 */
export function countIfSound(
  database: SqliteDatabase,
  side: SqliteSideTables,
  check: StructureCheck,
  isRepeated = false,
): Recount | null {
  const repeat = (): Recount | null => countIfSound(database, side, check, true);
  try {
    const faults = faultsIn(database, check);
    const unread = faults.find((fault) => FAILED_READ_FAULT.test(fault));
    if (unread !== undefined && isRepeated) throw new UnreadPageError(`a read failed: ${unread}`);
    const mayBeUnread = faults.some((fault) => UNREAD_POINTER_MAP_FAULT.test(fault));
    if (!isRepeated && (unread !== undefined || mayBeUnread)) return repeat();
    const others = faults.filter((fault) => !POINTER_MAP_FAULT.test(fault));
    if (faults.length >= FAULTS_MAX || !others.every((fault) => ROW_FAULT.test(fault))) return null;
    repairLargeBodies(database);
    const counted = countRecords(database);
    side.count();
    return { ...counted, isPointerMapDamaged: others.length < faults.length };
  } catch (error) {
    if (!isDamage(error)) throw error;
    return isRepeated ? null : repeat();
  }
}

/**
 * Counts the records and their bytes. The highest sequence also covers side rows and all large bodies, because the
 * bodies of restored rows must not be overwritten either.
 */
function countRecords(database: SqliteDatabase): Pick<Counters, "rows" | "bytes" | "sequence"> {
  const count = database
    .prepare(
      `SELECT count(*) AS rows, ifnull(sum(length(head) - ${LOCAL_BYTES} + ${bodyBytesIn("record")}), 0) AS bytes,
         max(ifnull(max(sequence), 0), (SELECT ifnull(max(sequence), 0) FROM aside),
           (SELECT ifnull(max(sequence), 0) FROM large_body)) AS sequence FROM record`,
    )
    .get();
  return {
    rows: count?.["rows"] as number,
    bytes: count?.["bytes"] as number,
    sequence: count?.["sequence"] as number,
  };
}

/**
 * Counts the bodies in a part of `large_body`, and those that reference value files. A corrupt page ends the count,
 * and is no reason to discard the database here: a read that needs the page will find it.
 */
export function largeBodyCounter(database: SqliteDatabase): LargeBodyCounter {
  const sql = `SELECT count(*) AS bodies, total(names) AS naming, min(sequence) AS oldest FROM (SELECT sequence,
       typeof(bytes) != 'null' AS names FROM large_body WHERE sequence < ? ORDER BY sequence DESC LIMIT ?)`;
  let statement: SqliteStatement | undefined;
  return (before, limit) => {
    try {
      statement ??= database.prepare(sql);
      const row = statement.get(before, limit);
      const column = (name: string): number => Number(row?.[name] ?? 0);
      return { bodies: column("bodies"), naming: column("naming"), oldest: column("oldest") };
    } catch (error) {
      if (isDamage(error)) return { bodies: 0, naming: 0, oldest: 0 };
      throw error;
    }
  };
}

/** Covers the newest `limit` bodies whose sequence is below `before`. */
export type LargeBodyCounter = (before: number, limit: number) => LargeBodyCount;

interface LargeBodyCount {
  readonly bodies: number;
  readonly naming: number;
  readonly oldest: number;
}
