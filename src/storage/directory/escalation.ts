/** Decides whether a start gives up the database. Markers and errors only raise the question: a check answers it. */
import { shellWord } from "../../core/text/shell-word.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import { DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { checkDatabase } from "./database-check.ts";
import type { Repair } from "./database-repair.ts";
import { countSideRows } from "./diagnosis.ts";
import type { NextStart } from "./next-start.ts";
import { decodeLastExit, REPAIR_HISTORY_FILE } from "./repair-history.ts";

export const REPAIR_REMEDY =
  "It needs space for a second copy of the database. Free some, or copy the directory to a sound disk, and start again.";

/** An attempt to start has met what looks like damage. The message is for the case that a check finds none. */
export class SuspectDatabaseError extends DataDirectoryError {
  readonly symptom: string;

  constructor(file: string, symptom: string) {
    super(
      `Cannot open database ${file}: ${symptom}. A check found no damage, so it was kept. ` +
        "Check the disk and the kernel's log for failed reads, and start again.",
    );
    this.symptom = symptom;
  }
}

/**
 * The reason to give up a database that the last process has condemned, or whose repair did not help. Null to keep it.
 * @throws DataDirectoryError if the check cannot tell, or if a new database has not helped either.
 */
export function damageBehindMarkers(
  options: DataDirectoryOptions,
  nextStart: NextStart,
): string | null {
  const { path, logger } = options;
  const { condemnation, history } = nextStart;
  const last = history.lastExit;
  const hasFailed = last?.stage === "failed" || last?.stage === "replacement-failed";
  const symptom = hasFailed ? last.symptom : condemnation;
  if (symptom === undefined) return null;
  const verdict = checkDatabase(options);
  if (verdict.state === "unknown") throw uncheckedError(options, symptom, verdict.reason);
  if (verdict.state === "damaged") {
    if (last?.stage === "replacement-failed") throw replacementError(path, symptom);
    const story = hasFailed ? "a repair did not help" : "found broken at run time";
    return `${story} (${symptom}), and it is damaged: ${verdict.reason}`;
  }
  if (condemnation !== undefined) {
    logSound(options, condemnation);
    nextStart.clearCondemnation();
  } else {
    logger.error("exits-unexplained", {
      reason: symptom,
      driver: options.driver.name,
      consequence:
        "the node keeps ending itself, but no damage was found in its database, which it keeps",
      advice: adviceFor(symptom),
    });
  }
  return null;
}

/** What to do about an error that recurs on a sound database. Only its text has outlived the process. */
function adviceFor(symptom: string): string {
  if (/out of memory|allocation failed/i.test(symptom))
    return "the process ran out of memory: check the machine's memory and the process's limits";
  if (/unable to open database|readonly database/.test(symptom))
    return "SQLite could not open or write a file: check the data directory's owner and mount, and the limit of open files";
  if (/malformed|not a database/.test(symptom))
    return "a read has returned wrong bytes: look for disk and memory errors in the kernel's log";
  return "the error in `reason` is probably a bug in Gyre or its SQLite driver: report this line and the fail-stop lines";
}

/**
 * The damage that made a start fail with `error`. Null if the database is sound, and another attempt may succeed.
 * @throws `error` if its cause lies elsewhere, and DataDirectoryError if the check cannot tell.
 */
export function damageBehind(options: DataDirectoryOptions, error: unknown): string | null {
  const cause = error instanceof DataDirectoryError ? error.cause : error;
  if (error instanceof SuspectDatabaseError) return damageBehindSymptom(options, error.symptom);
  if (isDamage(cause)) return damageBehindSymptom(options, cause.message);
  // A column of the wrong type can break the code that reads it.
  const isMisread = cause instanceof TypeError || cause instanceof RangeError;
  if (!isMisread && !(cause instanceof SqliteError && cause.kind === "other")) throw error;
  const verdict = checkDatabase(options);
  if (verdict.state !== "damaged") throw error;
  return `${verdict.reason} (${cause.message})`;
}

function damageBehindSymptom(options: DataDirectoryOptions, symptom: string): string | null {
  const verdict = checkDatabase(options);
  if (verdict.state === "unknown") throw uncheckedError(options, symptom, verdict.reason);
  if (verdict.state === "damaged") return symptom;
  logSound(options, symptom);
  return null;
}

function logSound({ path, logger }: DataDirectoryOptions, symptom: string): void {
  logger.warn("damage-not-confirmed", {
    file: `${path}/gyre.db`,
    reason: symptom,
    consequence: "a check of the whole database found it sound, so it stays in use",
    advice: "a read has probably failed: look for I/O errors in the kernel's log",
  });
}

/** The error for a database that must be checked before it is used, and could not be. */
export function uncheckedError(
  options: DataDirectoryOptions,
  symptom: string,
  reason: string,
): DataDirectoryError {
  return new DataDirectoryError(
    `Cannot tell whether database ${options.path}/gyre.db is damaged (${symptom}), because ${reason}. ` +
      "It was kept, and the next start checks it again. If the disk keeps failing, copy the directory to a sound one, " +
      `or move gyre.db away: a node with co-owners then continues without the rows that only it had.${retryAdvice(options)}`,
  );
}

function replacementError(path: string, symptom: string): DataDirectoryError {
  return new DataDirectoryError(
    `Cannot use database ${path}/gyre.db: it had just replaced another, and is already damaged (${symptom}). ` +
      "The disk or the memory of this machine corrupts data. Copy identity.json and identity.copy.json to an empty " +
      "directory on sound hardware and start the node there: it rebuilds from its co-owners. " +
      `To try again here, remove ${path}/${REPAIR_HISTORY_FILE}.`,
  );
}

function retryAdvice({ path, files }: DataDirectoryOptions): string {
  const stage = decodeLastExit(files.read(`${path}/${REPAIR_HISTORY_FILE}`))?.stage;
  const markers = [
    ...(files.exists(`${path}/gyre.db.condemned`) ? ["gyre.db.condemned"] : []),
    ...(stage === "failed" || stage === "replacement-failed" ? [REPAIR_HISTORY_FILE] : []),
  ];
  if (markers.length === 0) return "";
  return ` To read what is left until the node next hits the damage, copy the directory and remove ${markers.join(" and ")}.`;
}

/** The error for a damaged database that must not be moved aside. */
export function onlyCopyError(
  options: DataDirectoryOptions,
  reason: string,
  repair: Repair | null,
): DataDirectoryError {
  const { path } = options;
  if (repair?.state === "failed") {
    return new DataDirectoryError(
      `Cannot use database ${path}/gyre.db: ${reason}. Some of its rows are on no other node, so keep it. ` +
        `Its repair failed: ${repair.reason}. ${REPAIR_REMEDY}`,
    );
  }
  return new DataDirectoryError(
    `Cannot use database ${path}/gyre.db: ${reason}. Some of its rows are on no other node, so it was left unchanged. ` +
      `Run \`gyre verify ${shellWord(path)}\` to see the damage. Keep the directory: it has the writes since the newest backup, ` +
      "which `gyre restore` can put into an empty one. " +
      `Or move gyre.db away: a node with co-owners then continues without the rows that only it had.${retryAdvice(options)}`,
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
