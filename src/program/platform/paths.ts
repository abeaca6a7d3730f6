/** Rejects paths that look like mistakes, before a directory with such a name is created. */

import type { ConfigWarning, SuspiciousPath } from "../../config/config.ts";
import { explainSlip, findPathSlip } from "../../config/config-slips.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, EXIT, type ExitCode, usageError } from "./errors.ts";
import type { Platform } from "./platform.ts";

type HasFiles = Pick<Platform, "files">;

/** Returns a warning if the suspicious path exists. @throws CliError (usage) if it does not. */
export async function checkSuspiciousPath(
  platform: HasFiles,
  { given, path, slip }: SuspiciousPath,
): Promise<ConfigWarning> {
  if (await isMeant(platform, path)) return pathWarning(given, slip.cause);
  throw usageError(`Cannot use ${given}: ${explainSlip(slip)}`);
}

function pathWarning(given: string, why: string): ConfigWarning {
  return { event: "doubtful-path", fields: { given, why } };
}

/** True if the path exists, or an ancestor with an equally suspicious name does. */
async function isMeant(platform: HasFiles, path: string): Promise<boolean> {
  for (let each = path; findPathSlip(each) !== null; each = each.slice(0, each.lastIndexOf("/"))) {
    if (await exists(platform, each)) return true;
    if (!each.includes("/")) return false;
  }
  return false;
}

/** For commands without a log: warns on stderr. @throws CliError (usage) */
export async function checkPath(platform: Platform, option: string, path: string): Promise<void> {
  const slip = findPathSlip(path);
  if (slip === null) return;
  const given = `${option} ${JSON.stringify(path)}`;
  await checkSuspiciousPath(platform, { given, path, slip });
  await platform.stderr.write(`warning: ${given} exists, but ${slip.cause}\n`);
}

/** @throws CliError if a backup or an export cannot be written there, or would vanish with the process. */
export function checkDestination(
  platform: HasFiles,
  path: string,
  exitCode: ExitCode = EXIT.failed,
): void {
  const fault = platform.files.destinationFault(path);
  if (fault !== null) throw new CliError(`Cannot write to ${path}: ${fault}`, { exitCode });
}

/** A node started in the directory of a dev cluster starts empty. Both can coexist, so this only warns. */
export async function clusterDirectoryWarnings(
  platform: HasFiles,
  path: string,
): Promise<readonly ConfigWarning[]> {
  if (!(await isClusterDirectory(platform, path))) return [];
  const why =
    `it holds a gyre dev cluster, whose nodes keep their data in ${path}/1 and up; this node starts empty beside them. ` +
    `To start the cluster, run gyre dev --data ${shellWord(path)}`;
  return [pathWarning(`--data ${JSON.stringify(path)}`, why)];
}

/** For commands that read a single node's data. @throws CliError (usage) */
export async function refuseClusterDirectory(platform: Platform, path: string): Promise<void> {
  if (!(await isClusterDirectory(platform, path))) return;
  throw usageError(
    `Cannot use ${path}: it holds a gyre dev cluster, whose nodes keep their data in ${path}/1 and up. Name one of those`,
  );
}

/** True if `gyre dev` has used the directory and no single node has. */
async function isClusterDirectory(platform: HasFiles, path: string): Promise<boolean> {
  if (await exists(platform, `${path}/identity.json`)) return false;
  return await exists(platform, `${path}/dev.json`);
}

/** The reverse case: a dev cluster starts empty beside the data of a single node. */
export async function warnOfNodeDirectory(platform: Platform, path: string): Promise<void> {
  if (await exists(platform, `${path}/dev.json`)) return;
  if (!(await exists(platform, `${path}/identity.json`))) return;
  await platform.stderr.write(
    `warning: ${path} holds the data of a single node (gyre serve --data ${shellWord(path)}); the new cluster starts empty beside it\n`,
  );
}

async function exists(platform: HasFiles, path: string): Promise<boolean> {
  try {
    return (await platform.files.sizeBytes(path)) !== undefined;
  } catch {
    // For example a path through a file, or one that no file system accepts.
    return false;
  }
}
