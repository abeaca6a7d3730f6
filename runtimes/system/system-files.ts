import { createHash } from "node:crypto";
import {
  appendFileSync,
  chmodSync,
  closeSync,
  constants,
  copyFileSync,
  createReadStream,
  existsSync,
  lstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { chmod, copyFile, link, open, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { type Files, LockedError } from "../../src/env/files.ts";
import { type SqliteDatabase, type SqliteDriver, SqliteError } from "../../src/env/sqlite.ts";
import { destinationFault } from "./destination-fault.ts";
import { makeDirectory, syncDirectory, syncDirectoryAsync } from "./make-directory.ts";
import { nameOpenFiles } from "./open-files.ts";
import { replaceDurably, syncFile } from "./replace-file.ts";
import { isFdatasyncDurable, openSyncedFile, rewriteFile } from "./synced-file.ts";
import { openValueFiles } from "./value-files.ts";

const OWNER_FILE = 0o600;
const OWNER_DIRECTORY = 0o700;
const READABLE_BY_ALL = 0o004;
/** Errors that rule out a hard link: another file system, one without links, or too many links. */
const NO_LINK: readonly unknown[] = ["EXDEV", "EPERM", "ENOTSUP", "ENOSYS", "EMLINK"];
/** The first round creates the file and the second locks it. More are needed only in a race with a stopping process. */
const LOCK_ROUNDS_MAX = 16;

/** File access for a data directory, through node:fs on all runtimes. */
export function createSystemFiles(driver: SqliteDriver): Files {
  return withNamedErrors({
    makeDirectory: (path) => makeDirectory(path),
    exists: (path) => existsSync(path),
    isSymbolicLink: (path) => lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true,
    sizeBytes: (path) => statSync(path, { throwIfNoEntry: false })?.size,
    read: readIfThere,
    readPart,
    append: (path, bytes) => {
      appendFileSync(path, bytes, { mode: OWNER_FILE });
      syncFile(path);
    },
    write: (path, bytes) =>
      replaceDurably(path, (file) => writeFileSync(file, bytes, { mode: OWNER_FILE })),
    openMark,
    list: (path) => (existsSync(path) ? readdirSync(path).sort() : []),
    sync: syncFile,
    rewrite: rewriteFile,
    syncAsync,
    ...(isFdatasyncDurable() && { openSynced: openSyncedFile }),
    closeToOthers,
    destinationFault,
    sha256: sha256Of,
    copySync: (from, to) =>
      replaceDurably(to, (file) => {
        copyFileSync(from, file, constants.COPYFILE_FICLONE);
        chmodSync(file, OWNER_FILE);
      }),
    copy: copyOf,
    share,
    syncDirectory: syncDirectoryAsync,
    rename: (from, to) => {
      renameSync(from, to);
      syncDirectory(dirname(to));
    },
    remove: (path) => {
      rmSync(path, { force: true });
    },
    valueFiles: openValueFiles,
    removeDirectory: (path) => rm(path, { recursive: true, force: true }),
    lock: (path) => takeLock(driver, path),
  });
}

/** Makes every operation throw OpenFilesError when no file descriptor is left. */
function withNamedErrors(files: Files): Files {
  const rethrow = (error: unknown): never => {
    throw nameOpenFiles(error);
  };
  const wrap =
    (act: (...given: unknown[]) => unknown) =>
    (...given: unknown[]): unknown => {
      try {
        const result = act(...given);
        return result instanceof Promise ? result.catch(rethrow) : result;
      } catch (error) {
        return rethrow(error);
      }
    };
  const wrapped = Object.entries(files).map(([name, act]) => [name, wrap(act)]);
  return Object.fromEntries(wrapped) as Files;
}

function closeToOthers(path: string): void {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined || (found.mode & READABLE_BY_ALL) === 0) return;
  try {
    chmodSync(path, found.isDirectory() ? OWNER_DIRECTORY : OWNER_FILE);
  } catch (error) {
    if (codeOf(error) !== "EPERM") throw error;
  }
}

function readIfThere(path: string): Uint8Array | undefined {
  try {
    return new Uint8Array(readFileSync(path));
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}

function readPart(path: string, from: number, bytesMax: number): Uint8Array | undefined {
  if (!existsSync(path)) return undefined;
  const file = openSync(path, "r");
  try {
    const bytes = new Uint8Array(bytesMax);
    let done = 0;
    for (let got = -1; got !== 0 && done < bytesMax; done += got) {
      got = readSync(file, bytes, done, bytesMax - done, from + done);
    }
    return bytes.subarray(0, done);
  } finally {
    closeSync(file);
  }
}

function openMark(path: string): { write(bytes: Uint8Array): void; close(): void } {
  const file = openSync(path, constants.O_RDWR | constants.O_CREAT, OWNER_FILE);
  return {
    write: (bytes) => {
      writeSync(file, bytes, 0, bytes.byteLength, 0);
    },
    close: () => closeSync(file),
  };
}

async function copyOf(from: string, to: string): Promise<void> {
  await copyFile(from, to, constants.COPYFILE_EXCL);
  await chmod(to, OWNER_FILE);
  await syncAsync(to);
}

async function share(from: string, to: string): Promise<void> {
  try {
    await link(from, to);
  } catch (error) {
    if (!NO_LINK.includes(codeOf(error))) throw error;
    await copyOf(from, to);
  }
}

async function syncAsync(path: string): Promise<void> {
  const file = await open(path, "r+");
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

async function sha256Of(path: string): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(path)) hash.update(chunk as Uint8Array);
  return hash.digest("hex");
}

/**
 * node:fs has no flock, and a pid file survives kill -9 and misleads once the pid is reused. SQLite takes a kernel lock
 * that ends with the process, so the lock is an empty database held in an exclusive transaction. Nothing else in this
 * process may open the file: closing any descriptor drops a POSIX lock (https://www.sqlite.org/howtocorrupt.html, 2.2).
 * @throws LockedError if another process, or this one, holds the lock.
 */
function takeLock(driver: SqliteDriver, path: string): { release(): void } {
  for (let round = 0; round < LOCK_ROUNDS_MAX; round++) {
    const before = inodeOf(path);
    const database = driver.open(path);
    try {
      if (before !== undefined) {
        holdExclusively(database, path);
        // The previous holder may have removed the file as we opened it. We would then hold an unlinked file, and the
        // next process would lock a different one.
        if (before === inodeOf(path)) return held(database, path);
      }
    } catch (error) {
      database.close();
      throw error;
    }
    database.close();
  }
  throw new LockedError(`Cannot lock ${path}: other processes keep creating and removing it`);
}

function holdExclusively(database: SqliteDatabase, path: string): void {
  try {
    database.exec(
      "PRAGMA busy_timeout=0; PRAGMA journal_mode=MEMORY; PRAGMA locking_mode=EXCLUSIVE; BEGIN EXCLUSIVE",
    );
  } catch (error) {
    if (error instanceof SqliteError && error.kind === "busy") {
      throw new LockedError(`Cannot lock ${path}: another process holds it`, { cause: error });
    }
    throw error;
  }
}

function held(database: SqliteDatabase, path: string): { release(): void } {
  return {
    release: () => {
      // Unlink while holding the lock. A process that has opened the old file notices by the check in takeLock.
      rmSync(path, { force: true });
      database.close();
    },
  };
}

function inodeOf(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.ino;
}

function isNotFound(error: unknown): boolean {
  return codeOf(error) === "ENOENT";
}

function codeOf(error: unknown): unknown {
  return (error as { readonly code?: unknown }).code;
}
