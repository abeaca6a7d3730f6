/**
 * Root may run a command on a data directory that belongs to the node's user. What it creates there must belong to that
 * user too, or the node could not start. And that user's links must not lead root to other files
 * (docs/internals/data-directory.md#commands-that-run-as-root).
 */
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  fsyncSync,
  lchownSync,
  lstatSync,
  openSync,
  readdirSync,
  type Stats,
  statSync,
} from "node:fs";
import { basename, dirname, join, relative, resolve, sep } from "node:path";
import process from "node:process";
import type { Files } from "../../src/env/files.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { effectiveUserId } from "./process-user.ts";

const ROOT = 0;
/** Root cannot give files away here: it lacks the capability, or the file system or user namespace lacks that user. */
const NO_CHOWN: readonly unknown[] = ["EPERM", "EINVAL", "ENOTSUP", "ENOSYS"];

/** A node writes the first at every start, and a supervisor the second. */
const IDENTITIES = ["identity.json", "machine.json"];
const ANY_PATH = /^/;
/** What verify, backup and restore use. They leave `backups` and the operator's own entries alone. */
export const OFFLINE_PATHS =
  /^(?:members\/[^/]+\/)?(?:gyre\.db|identity\.|values|high-water|reserve|secret|lock|(?:machine|manifest)\.json|supervisor|members(?:\/[^/]+)?$)/;

interface DataAccess {
  readonly files: Files;
  readonly driver: SqliteDriver;
}

/**
 * Each file gets its owner as it is created, so that an interrupted command leaves none of root's. Returns `access`
 * itself unless this process is root and `directory` is another user's, or a part of another user's data directory.
 * @throws Error if a link there is unsafe, and its path within `directory` matches `used`.
 */
export function keepingOwner(
  access: DataAccess,
  directory: string,
  used: RegExp = ANY_PATH,
): DataAccess {
  const root = owningDirectory(resolve(directory));
  const owner = otherOwnerOf(root);
  if (owner === null) return access;
  for (const path of new Set([root, resolve(directory)])) refuseUnsafeLinks(path, owner, used);
  const { files, driver } = access;
  /** Wraps an operation that creates the path in its argument number `at`. */
  const giving =
    <Given extends unknown[], Result>(act: (...given: Given) => Result, at = 0) =>
    (...given: Given): Result => {
      const give = <T>(result: T): T => {
        giveAway(root, String(given[at]), owner, true);
        return result;
      };
      const result = act(...given);
      return result instanceof Promise ? (result.then(give) as Result) : give(result);
    };
  const valueFiles: Files["valueFiles"] = (path, isSynced) => {
    const values = files.valueFiles(path, isSynced);
    const create: typeof values.create = async (name) => {
      const file = await values.create(name);
      // The file's own fsync follows.
      giveAway(root, join(path, name), owner, false);
      return file;
    };
    return { ...values, create };
  };
  const open: SqliteDriver["open"] = (path, options) => driver.open(path, options);
  return {
    files: {
      ...files,
      makeDirectory: giving(files.makeDirectory),
      makeDirectoryAsync: giving(files.makeDirectoryAsync),
      append: giving(files.append),
      write: giving(files.write),
      writeAsync: giving(files.writeAsync),
      openMark: giving(files.openMark),
      // SQLite makes the copy for a backup by itself, which is then synced.
      syncAsync: giving(files.syncAsync),
      lock: giving(files.lock),
      copySync: giving(files.copySync, 1),
      copy: giving(files.copy, 1),
      share: giving(files.share, 1),
      valueFiles,
    },
    // SQLite itself gives a database's owner to its log.
    driver: {
      ...driver,
      open: (path, options) => (options?.readOnly === true ? open : giving(open))(path, options),
    },
  };
}

/** The same for a `path` in the data directory `root` that was made without `Files`. */
export function keepOwnerOf(root: string, path: string): void {
  const owner = otherOwnerOf(root);
  if (owner !== null) giveAway(resolve(root), path, owner, false);
}

export function keepOwnerOfEntries(root: string, directory: string): void {
  if (otherOwnerOf(root) === null) return;
  for (const name of readdirSync(directory)) keepOwnerOf(root, join(directory, name));
}

export function isRootsOwn(directory: string): boolean {
  return effectiveUserId() === ROOT && statIfPossible(directory)?.uid === ROOT;
}

/** A copy that root makes gets the owner of its original. This makes it root's, like any other new file. */
export function ownCopy(path: string): void {
  if (effectiveUserId() !== ROOT) return;
  const copy = lstatSync(path);
  if (copy.uid === ROOT || copy.nlink > 1) return;
  ifChownWorks(() => lchownSync(path, ROOT, process.getegid?.() ?? ROOT));
}

function ifChownWorks(act: () => void): void {
  try {
    act();
  } catch (error) {
    if (!NO_CHOWN.includes((error as NodeJS.ErrnoException).code)) throw error;
  }
}

/**
 * The directory whose owner the files in `directory` must have. That of a machine's member, or of a node of `gyre dev`,
 * may be missing or just made by root. The directory around it then tells the owner.
 */
function owningDirectory(directory: string): string {
  if (otherOwnerOf(directory) !== null || !/^\d+$/.test(basename(directory))) return directory;
  const parent = dirname(directory);
  if (basename(parent) === "members") return owningDirectory(dirname(parent));
  return existsSync(join(parent, "dev.json")) ? parent : directory;
}

/** Null unless this process is root, the directory is another user's, and its node does not run as root. */
function otherOwnerOf(directory: string): Stats | null {
  const found = effectiveUserId() === ROOT ? statIfPossible(directory) : undefined;
  if (found?.isDirectory() !== true || found.uid === ROOT) return null;
  return IDENTITIES.some((name) => wasMadeByRoot(join(directory, name))) ? null : found;
}

/** Anyone can make a link to a file of root's. */
function wasMadeByRoot(path: string): boolean {
  const found = statIfPossible(path, lstatSync);
  return found?.uid === ROOT && found.nlink === 1;
}

/** The command itself reports a path that it cannot use. */
function statIfPossible(
  path: string,
  stat: (path: string) => Stats | undefined = statSync,
): Stats | undefined {
  try {
    return stat(path);
  } catch {
    return undefined;
  }
}

/** A link is safe if root has made it, or if it leads to what the directory's owner has anyway. */
function refuseUnsafeLinks(directory: string, owner: Stats, used: RegExp): void {
  for (const path of linksIn(directory)) {
    if (!used.test(relative(directory, path))) continue;
    const link = lstatSync(path, { throwIfNoEntry: false });
    if (link === undefined || link.uid === ROOT || statIfPossible(path)?.uid === owner.uid)
      continue;
    throw new Error(
      `Refusing to follow ${path} as root: this link does not lead to a file of uid ${owner.uid}, who owns ` +
        `${directory}. Remove the link, or run the command as that user`,
    );
  }
}

/** Those in the directory of a node, or in those of a machine's members. */
function linksIn(directory: string): string[] {
  const entriesOf = (path: string) =>
    statIfPossible(path)?.isDirectory() === true ? readdirSync(path, { withFileTypes: true }) : [];
  const members = join(directory, "members");
  const ofMembers = entriesOf(members).map(({ name }) => join(members, name));
  return [directory, join(directory, "supervisor"), members, ...ofMembers].flatMap((path) =>
    entriesOf(path).flatMap((entry) => (entry.isSymbolicLink() ? join(path, entry.name) : [])),
  );
}

/** Gives `path` and the directories between it and `root` to the owner. Does nothing for a path elsewhere. */
function giveAway(root: string, path: string, owner: Stats, isSynced: boolean): void {
  const absolute = resolve(path);
  if (!absolute.startsWith(root + sep)) return;
  let parent = root;
  for (const name of absolute.slice(root.length + 1).split(sep)) {
    ifChownWorks(() => giveEntry(parent, name, owner, isSynced));
    parent = join(parent, name);
  }
}

/**
 * Changes only an entry of a directory that the owner has already. On Linux the descriptor pins that directory,
 * whatever the owner renames meanwhile. The entry is never opened, because closing it would drop our lock on it.
 */
function giveEntry(parent: string, name: string, { uid, gid }: Stats, isSynced: boolean): void {
  const descriptor = openSync(parent, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    if (fstatSync(descriptor).uid !== uid) return;
    const pinned = `/proc/self/fd/${descriptor}`;
    const path = join(existsSync(pinned) ? pinned : parent, name);
    const entry = lstatSync(path, { throwIfNoEntry: false });
    if (entry?.uid !== ROOT) return;
    // A file with a second name may be any of root's.
    if (!entry.isDirectory() && (entry.isSymbolicLink() || entry.nlink > 1)) return;
    lchownSync(path, uid, gid);
    if (isSynced) fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
