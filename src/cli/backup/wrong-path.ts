/** Explains why `gyre verify` or `gyre restore` finds no backup at a path. */
import { hasFile } from "../../backup/cluster/backup-files.ts";
import { counted } from "../../core/base/counted.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";

/** How a running node or machine names its backups: by the time, so that the newest sorts last. */
const BACKUP_NAME = /^backup-\d+$/;
/** A backup has neither. */
const IDENTITIES = ["identity.json", "machine.json"];

/** Otherwise a directory that this user may not enter would look empty. @throws CliError */
export async function refuseDenied(
  platform: Platform,
  path: string,
  exitCode: ExitCode = EXIT.failed,
): Promise<void> {
  await platform.files.sizeBytes(below(path, "manifest.json")).catch((cause: Error) => {
    if (!/permission denied/i.test(cause.message)) return;
    throw new CliError(
      `Cannot read ${path}: permission denied. Run the command as its owner, or as root`,
      { exitCode, cause },
    );
  });
}

/** @throws CliError if `path` is a file, such as an archive of a backup. */
export async function refuseFile(
  platform: Platform,
  path: string,
  exitCode: ExitCode,
): Promise<void> {
  await platform.files.list(path).catch((cause: Error) => {
    if (!/not a directory/i.test(cause.message)) return;
    throw new CliError(
      `Cannot restore ${path}: it is a file, and a backup is a directory. Name the whole directory, and unpack an archive first`,
      { exitCode, cause },
    );
  });
}

/** @throws CliError if `path` is the directory in which a node keeps its backups. */
export async function refuseBackupsDirectory(
  platform: Platform,
  path: string,
  exitCode: ExitCode = EXIT.failed,
): Promise<void> {
  for (const name of [...IDENTITIES, "gyre.db", "manifest.json"]) {
    if (await hasFile(platform, path, name)) return;
  }
  const backups = await backupsIn(platform, path);
  const newest = backups.at(-1);
  if (newest === undefined) return;
  throw new CliError(
    `Cannot use ${path}: it is a directory with ${counted(backups.length, "backup")}. Name one, such as the newest: ${shellWord(newest)}`,
    { exitCode },
  );
}

/** @throws CliError if `path` is the data directory of a node or a machine. */
export async function refuseDataDirectory(
  platform: Platform,
  path: string,
  exitCode: ExitCode,
): Promise<void> {
  if (await hasFile(platform, path, "manifest.json")) return;
  const found = await Promise.all(IDENTITIES.map((name) => hasFile(platform, path, name)));
  if (!found.includes(true)) return;
  const newest = (await backupsIn(platform, below(path, "backups"))).at(-1);
  const advice =
    newest === undefined
      ? "Name a backup that `gyre backup` has made"
      : `The newest backup in it is ${shellWord(newest)}`;
  throw new CliError(`Cannot restore ${path}: it is a data directory, not a backup. ${advice}`, {
    exitCode,
  });
}

/** The paths of the finished backups, oldest first. */
async function backupsIn(platform: Platform, directory: string): Promise<string[]> {
  // The command itself reports a path that it cannot read.
  const entries = await platform.files.list(directory).catch(() => []);
  const names = entries.map(({ name }) => name).filter((name) => BACKUP_NAME.test(name));
  const finished: string[] = [];
  for (const path of names.sort().map((name) => below(directory, name))) {
    if (await hasFile(platform, path, "manifest.json")) finished.push(path);
  }
  return finished;
}

/** A shell's completion ends a directory with a slash. */
function below(directory: string, name: string): string {
  return `${directory.replace(/\/+$/, "")}/${name}`;
}
