/** Tells the operator of a node that was denied a file which one it is, why, and what to do. */
import { accessSync, constants, readdirSync, type Stats, statSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import process from "node:process";
import { DiskFaultError } from "../../src/env/files.ts";
import { shellLine } from "../../src/program/remote/command-line.ts";
import { OFFLINE_PATHS } from "./directory-owner.ts";
import { effectiveUserId } from "./process-user.ts";

/** SQLite names neither the file nor the reason. */
const DENIAL = /EACCES|EPERM|[Pp]ermission denied|unable to open database|readonly database/;
/** A restore with the wrong owner affects every file, and a few show the pattern. */
const NAMED_MAX = 3;

interface Denied {
  readonly path: string;
  readonly stats: Stats;
}

/**
 * Extends the message of an error that a lack of permission in the data directory `root` explains. Returns `error`,
 * which keeps its class. It examines the node's own entries, and of the large values only their directory.
 */
export function explainDenial(error: unknown, root: string): unknown {
  if (isDenial(error)) error.message = explained(error, root, pathsIn(root)) ?? error.message;
  return error;
}

/**
 * Turns a denial of the file of a large value into a DiskFaultError, which proves no damage and is no bug. Returns any
 * other error unchanged.
 */
export function nameDeniedValue(cause: unknown, path: string): unknown {
  if (!isDenial(cause)) return cause;
  const values = dirname(path);
  const message = explained(cause, dirname(values), [values, path]);
  return message === undefined ? cause : new DiskFaultError(message, { cause });
}

/**
 * A node would start without that directory, and take every large value for damaged. This tries a real lookup, because
 * `accessSync` can deny what works: Deno's ignores groups, ACLs and root's privileges. @throws Error
 */
export function expectAccessToValues(dataDirectory: string): void {
  const values = join(dataDirectory, "values");
  try {
    statSync(join(values, "any-value"));
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "EACCES") return;
    throw new Error(`Cannot use ${values}: permission denied`, { cause });
  }
}

function isDenial(error: unknown): error is Error {
  return error instanceof Error && DENIAL.test(error.message);
}

/** Undefined if this process has access to all the suspects. */
function explained(error: Error, root: string, suspects: readonly string[]): string | undefined {
  const uid = effectiveUserId();
  const denied = suspects.flatMap((path) => deniedAt(path) ?? []);
  if (uid === undefined || denied.length === 0) return undefined;
  const named = denied.slice(0, NAMED_MAX).map(describe).join(", ");
  const more = denied.length > NAMED_MAX ? ` and ${denied.length - NAMED_MAX} more` : "";
  return (
    `${error.message.replace(/\.$/, "")}. ` +
    `The node's user, uid ${uid}, lacks access to ${named}${more}. ${remedy(root, denied, uid)}`
  );
}

function describe({ path, stats }: Denied): string {
  return `${path} (owner ${stats.uid}, mode ${(stats.mode & 0o777).toString(8).padStart(3, "0")})`;
}

function remedy(root: string, denied: readonly Denied[], uid: number): string {
  const owner = statOf(root)?.uid;
  if (owner !== uid) {
    // No command to paste: the path may be a mistake, such as /var/lib, or the directory of another user's node.
    const other = owner === 0 ? "" : `, or start the node as uid ${owner}`;
    return `If ${root} is this node's directory, give it and everything in it to uid ${uid}${other}`;
  }
  // The ending makes the commands follow a link to the directory.
  const all = `${root}/.`;
  return denied.every(({ stats }) => stats.uid === uid)
    ? `Run \`${shellLine(["chmod", "-R", "u+rwX", all])}\``
    : `As root, run \`${shellLine(["chown", "-R", `${uid}:${process.getegid?.()}`, all])}\``;
}

function deniedAt(path: string): Denied | undefined {
  const stats = statOf(path);
  if (stats === undefined) return undefined;
  try {
    accessSync(path, constants.R_OK | constants.W_OK | (stats.isDirectory() ? constants.X_OK : 0));
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EACCES" ? { path, stats } : undefined;
  }
}

/** The directory, and what a node or the members of a machine keep in it. */
function pathsIn(root: string): string[] {
  const members = entriesOf(join(root, "members"));
  const entries = [...entriesOf(root), ...members, ...members.flatMap(entriesOf)];
  return [root, ...entries.filter((path) => OFFLINE_PATHS.test(relative(root, path)))];
}

function entriesOf(directory: string): string[] {
  try {
    return readdirSync(directory)
      .sort()
      .map((name) => join(directory, name));
  } catch {
    // It is missing, or is reported itself.
    return [];
  }
}

function statOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}
