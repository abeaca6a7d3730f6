/** Repairs a closed database whose damage has lost no row, by replacing it with a verified copy of its rows. */
import { SqliteError } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { copyRows } from "../repair/rebuild.ts";
import { DirectoryLostError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { visibleDamage } from "./database-check.ts";
import { hidesCommits } from "./log-scan.ts";
import { requestCheck } from "./next-start.ts";
import { reading } from "./reading.ts";
import { firstRowFault } from "./verify-database.ts";

type Parts = Pick<DataDirectoryOptions, "files" | "driver" | "hasher">;

/**
 * - `rows-damaged`: a row is damaged or missing, or may be. The old file may hold its last trace, so it stays.
 * - `failed`: all rows are intact, but the copy could not be made, as on a full disk.
 */
export type Repair =
  | { readonly state: "repaired" | "rows-damaged" }
  | { readonly state: "failed"; readonly reason: string };

/** The repair of a start. A crash leaves the old database or the new one. REQUIRES: no connection has it open. */
export function repairDatabase(options: DataDirectoryOptions): Repair {
  const { path, files } = options;
  const file = `${path}/gyre.db`;
  try {
    if (visibleDamage(options) !== null || hidesCommits(files, `${file}-wal`))
      return { state: "rows-damaged" };
    options.onLongStep?.("repairing");
    if (rowFault(options, file) !== null) return { state: "rows-damaged" };
    emptyLog(options, file);
    // The check that follows a repair also ends the running backups, from which the damage may have hidden rows.
    requestCheck(options);
    replaceWithCopy(options, file);
    return { state: "repaired" };
  } catch (error) {
    if (error instanceof DirectoryLostError || !(error instanceof Error)) throw error;
    // A column of the wrong type can break the code that reads it.
    const isMisread = error instanceof TypeError || error instanceof RangeError;
    if (isMisread || isDamage(error)) return { state: "rows-damaged" };
    return { state: "failed", reason: error.message };
  }
}

/** REQUIRES: `file` has no log. @throws Error, and `file` is then unchanged. */
export function replaceWithCopy(parts: Parts, file: string): void {
  const { files, driver } = parts;
  const copy = `${file}.rebuilt`;
  const removeCopy = (): void => {
    for (const name of [`${copy}-journal`, copy]) files.remove(name);
  };
  // A crash may have left one.
  removeCopy();
  try {
    const database = driver.open(copy);
    try {
      copyRows(database, file);
    } finally {
      database.close();
    }
    const fault = rowFault(parts, copy);
    if (fault !== null) throw new SqliteError("corrupt", fault);
    files.sync(copy);
    files.rename(copy, file);
  } catch (error) {
    removeCopy();
    throw error;
  }
}

function rowFault(parts: Parts, file: string): string | null {
  return reading(parts, file, (database) => firstRowFault(database, parts.hasher));
}

/** SQLite would apply the old file's log to the new one. A checkpoint copies whole pages, so damage cannot stop it. */
function emptyLog({ files, driver }: Parts, file: string): void {
  const log = `${file}-wal`;
  const isEmpty = (): boolean => (files.sizeBytes(log) ?? 0) === 0;
  if (!isEmpty()) {
    const database = driver.open(file);
    try {
      database.exec("PRAGMA locking_mode=EXCLUSIVE; PRAGMA checkpoint_fullfsync=ON");
      database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get();
    } finally {
      database.close();
    }
  }
  if (!isEmpty()) throw new SqliteError("io", "its log could not be checkpointed");
  files.remove(log);
}
