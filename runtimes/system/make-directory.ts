/**
 * Makes the names of files and directories durable. A failed fsync is never repeated: the kernel reports the error
 * once, and keeps showing what it could not write. So a new name whose fsync failed is removed again.
 */
import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  opendirSync,
  openSync,
  rmdirSync,
} from "node:fs";
import { mkdir, open } from "node:fs/promises";
import { dirname, resolve } from "node:path";

const NEW_DIRECTORY = { recursive: true, mode: 0o700 } as const;
/**
 * Errors that say nothing about the disk. A writable directory may deny reading, as may the permissions of Node and
 * Deno. Windows and some network file systems cannot sync a directory.
 */
const CANNOT_SYNC: readonly unknown[] = [
  ...["EACCES", "EPERM", "ERR_ACCESS_DENIED", "NotCapable"],
  ...["EBADF", "EINVAL", "EISDIR", "ENOSYS", "ENOTSUP"],
];

/**
 * Creates a directory (0700) and its missing parents. Fsyncs the parent of each new one, because a power cut could
 * otherwise lose it with everything below. An existing directory keeps its mode.
 */
export function makeDirectory(path: string, sync = syncDirectory): void {
  for (const directory of unsyncedDirectories(path)) {
    const isNew = !existsSync(directory);
    mkdirSync(directory, NEW_DIRECTORY);
    try {
      sync(dirname(directory));
    } catch (error) {
      if (!cannotSync(error)) undo(directory, isNew, error);
    }
  }
  // Throws if a file has that name.
  mkdirSync(path, NEW_DIRECTORY);
}

/** Like `makeDirectory`, without waiting for the disk on the event loop. */
export async function makeDirectoryAsync(path: string): Promise<void> {
  for (const directory of unsyncedDirectories(path)) {
    const isNew = !existsSync(directory);
    await mkdir(directory, NEW_DIRECTORY);
    await syncDirectoryIfPossible(dirname(directory)).catch((error) =>
      undo(directory, isNew, error),
    );
  }
  await mkdir(path, NEW_DIRECTORY);
}

/**
 * The missing directories, outermost first. Nothing is put into a new one before its name is durable. So only an empty
 * one can be left by a process that was killed before the fsync, and it is listed too.
 */
function unsyncedDirectories(path: string): string[] {
  const missing: string[] = [];
  let at = resolve(path);
  for (; !existsSync(at); at = dirname(at)) missing.unshift(at);
  return isEmptyDirectory(at) ? [at, ...missing] : missing;
}

function isEmptyDirectory(path: string): boolean {
  try {
    const entries = opendirSync(path);
    try {
      return entries.readSync() === null;
    } finally {
      entries.closeSync();
    }
  } catch {
    // Not a directory, or not one that this user has made.
    return false;
  }
}

function undo(directory: string, isNew: boolean, error: unknown): never {
  try {
    if (isNew) rmdirSync(directory);
  } catch {
    // The failed fsync is the error to report.
  }
  throw error;
}

function cannotSync(error: unknown): boolean {
  const { code, name } = error as NodeJS.ErrnoException;
  return CANNOT_SYNC.includes(code) || CANNOT_SYNC.includes(name);
}

/** A new name is durable only when its directory is. */
export function syncDirectory(path: string): void {
  syncFile(path, "r");
}

export function syncFile(path: string, flags: "r" | "r+" = "r+"): void {
  const file = openSync(path, flags);
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/** Each call has a descriptor of its own, because overlapping fsyncs of one descriptor share a single error. */
export async function syncAsync(path: string, flags: "r" | "r+" = "r+"): Promise<void> {
  const file = await open(path, flags);
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

export function syncDirectoryAsync(path: string): Promise<void> {
  return syncAsync(path, "r");
}

/** Does nothing where a directory cannot be synced. @throws if the disk fails. */
export async function syncDirectoryIfPossible(path: string): Promise<void> {
  try {
    await syncDirectoryAsync(path);
  } catch (error) {
    if (!cannotSync(error)) throw error;
  }
}
