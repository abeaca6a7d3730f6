/** Decides what a start does when the usual repair has failed, or when the start itself has. */
import { shellWord } from "../../core/text/shell-word.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { countSideRows, findDamage } from "./diagnosis.ts";
import { decodeLastExit, type LastExit, REPAIR_HISTORY_FILE } from "./repair-history.ts";

/**
 * The reason to give up the database after a repair that did not help, or null to keep it.
 * @throws DataDirectoryError if a new database has not helped either.
 */
export function damageAfterRepair(
  options: DataDirectoryOptions,
  last: LastExit | undefined,
): string | null {
  const { path, logger } = options;
  if (last?.stage === "replacement-failed") {
    throw new DataDirectoryError(
      `Cannot use database ${path}/gyre.db: it had just replaced another, and is already damaged (${last.symptom}). ` +
        "The disk or the memory of this machine corrupts data. Copy identity.json and identity.copy.json to an empty " +
        "directory on sound hardware and start the node there: it rebuilds from its co-owners. " +
        `To try again here, remove ${path}/${REPAIR_HISTORY_FILE}.`,
    );
  }
  if (last?.stage !== "failed") return null;
  const damage = findDamage(options);
  if (damage !== null)
    return `a repair did not help (${last.symptom}), and it is damaged: ${damage}`;
  logger.error("exits-unexplained", {
    reason: last.symptom,
    consequence:
      "the node keeps ending itself, but no damage was found in its database, which it keeps",
    advice: "check the machine's memory and limits, and report the fail-stop lines as a bug",
  });
  return null;
}

/** The damage that made a start fail with `error`, or null if the cause lies elsewhere. */
export function damageBehind(options: DataDirectoryOptions, error: unknown): string | null {
  const cause = error instanceof DataDirectoryError ? error.cause : error;
  if (isDamage(cause)) return cause.message;
  // A column of the wrong type can break the code that reads it.
  const isMisread = cause instanceof TypeError || cause instanceof RangeError;
  if (!isMisread && !(cause instanceof SqliteError && cause.kind === "other")) return null;
  const damage = findDamage(options);
  return damage === null ? null : `${damage} (${cause.message})`;
}

/** The error for a damaged database that must not be moved aside. */
export function onlyCopyError(
  { path, files }: DataDirectoryOptions,
  reason: string,
): DataDirectoryError {
  const hasFailed =
    decodeLastExit(files.read(`${path}/${REPAIR_HISTORY_FILE}`))?.stage === "failed";
  const markers = [
    ...(files.exists(`${path}/gyre.db.condemned`) ? ["gyre.db.condemned"] : []),
    ...(hasFailed ? [REPAIR_HISTORY_FILE] : []),
  ];
  const retry =
    markers.length === 0
      ? ""
      : ` To read what is left until the node next hits the damage, copy the directory and remove ${markers.join(" and ")}.`;
  return new DataDirectoryError(
    `Cannot use database ${path}/gyre.db: ${reason}. Some of its rows are on no other node, so it was left unchanged. ` +
      `Run \`gyre verify ${shellWord(path)}\` to see the damage, and \`gyre restore\` the newest backup into an empty directory. ` +
      `Or move gyre.db away: a node with co-owners then continues without the rows that only it had.${retry}`,
  );
}

/** Tells the operator that the database is about to be moved aside, and what may be lost with it. */
export function logDiscard(options: DataDirectoryOptions, reason: string, movedTo: string): void {
  options.logger.error("database-damaged", {
    file: `${options.path}/gyre.db`,
    reason,
    movedTo,
    sideRows: countSideRows(options) ?? "unknown",
    consequence:
      "starting empty under a new actor id; rows will be restored from the other replicas. Writes that reached no " +
      "other node, and the hints and quarantined rows (sideRows), remain only in the moved file",
  });
}
