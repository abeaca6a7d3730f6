import { createHash } from "node:crypto";
import {
  appendFileSync,
  chmodSync,
  closeSync,
  constants,
  copyFileSync,
  createReadStream,
  lstatSync,
  opendirSync,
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
import { chmod, copyFile, link, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { type Files, NO_INODES } from "../../src/env/files.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { destinationFault } from "./destination-fault.ts";
import { ownCopy } from "./directory-owner.ts";
import { fetchFreeSpace } from "./disk-size.ts";
import { idOf, isDatabaseOpen, takeLock } from "./file-lock.ts";
import { lacksInodesFor } from "./free-space.ts";
import {
  makeDirectory,
  makeDirectoryAsync,
  syncAsync,
  syncDirectory,
  syncDirectoryAsync,
  syncFile,
} from "./make-directory.ts";
import { nameOpenFiles } from "./open-files.ts";
import { CAN_READ_AHEAD, openPageFile } from "./page-file.ts";
import { userSuffix } from "./process-user.ts";
import { createDurably, replaceDurably } from "./replace-file.ts";
import { isFdatasyncDurable, openSyncedFile, rewriteFile } from "./synced-file.ts";
import { freeGradually, openValueFiles } from "./value-files.ts";

const OWNER_FILE = 0o600;
const OWNER_DIRECTORY = 0o700;
const READABLE_BY_ALL = 0o004;
/** A stream reads 64 KiB at a time, so this is 4 MiB. */
const CHUNKS_PER_STEP = 64;
/** Errors that rule out a hard link: another file system, one without links, or too many links. */
const NO_LINK: readonly unknown[] = ["EXDEV", "EPERM", "ENOTSUP", "ENOSYS", "EMLINK"];

/** Errors that a path itself causes. */
const NO_SUCH_FILE: readonly unknown[] = ["ENOENT", "ENOTDIR", "EACCES", "ELOOP", "ENAMETOOLONG"];

/** File access for a data directory, through node:fs on all runtimes. */
export function createSystemFiles(driver: SqliteDriver): Files {
  return withNamedErrors({
    makeDirectory: (path) => makeDirectory(path),
    makeDirectoryAsync,
    exists: (path) => exists(path),
    isSymbolicLink: (path) => lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true,
    sizeBytes: (path) => statSync(path, { throwIfNoEntry: false })?.size,
    read: readIfThere,
    readPart,
    append: (path, bytes) => appendFileSync(path, bytes, { mode: OWNER_FILE }),
    write: (path, bytes, beforeRename) =>
      replaceDurably(path, (file) => {
        writeFileSync(file, bytes, { mode: OWNER_FILE });
        beforeRename?.();
      }),
    writeAsync: (path, bytes) =>
      createDurably(path, (file) => writeFile(file, bytes, { mode: OWNER_FILE })),
    openMark,
    list: (path) => (exists(path) ? readdirSync(path).sort() : []),
    entries,
    sync: syncFile,
    rewrite: rewriteFile,
    syncAsync,
    ...(isFdatasyncDurable() && { openSynced: openSyncedFile }),
    ...(CAN_READ_AHEAD && { openPages: openPageFile }),
    closeToOthers,
    destinationFault,
    freeSpace: fetchFreeSpace,
    sha256: sha256Of,
    copySync: (from, to) =>
      replaceDurably(to, (file) => {
        copyFileSync(from, file, constants.COPYFILE_FICLONE);
        ownCopy(file);
        chmodSync(file, OWNER_FILE);
      }),
    copy: copyOf,
    share,
    canLink,
    syncDirectory: syncDirectoryAsync,
    rename: (from, to) => {
      renameSync(from, to);
      syncDirectory(dirname(to));
    },
    remove: (path) => {
      rmSync(path, { force: true });
    },
    freeGradually,
    valueFiles: openValueFiles,
    removeDirectory: (path) => rm(path, { recursive: true, force: true }),
    idOf,
    isDatabaseOpen: (path) => isDatabaseOpen(driver, path),
    lock: (path) => takeLock(driver, path),
  });
}

/**
 * Makes every operation throw OpenFilesError when no file descriptor is left. Other errors name the user who is denied,
 * or a lack of inodes.
 */
function withNamedErrors(files: Files): Files {
  const rethrow = (error: unknown, [path]: unknown[]): never => {
    if (error instanceof Error && codeOf(error) === "EACCES") error.message += userSuffix();
    if (error instanceof Error && codeOf(error) === "ENOSPC" && lacksInodesFor(String(path)))
      error.message += `: ${NO_INODES}`;
    throw nameOpenFiles(error);
  };
  const wrap =
    (act: (...given: unknown[]) => unknown) =>
    (...given: unknown[]): unknown => {
      try {
        const result = act(...given);
        return result instanceof Promise
          ? result.catch((error: unknown) => rethrow(error, given))
          : result;
      } catch (error) {
        return rethrow(error, given);
      }
    };
  const wrapped = Object.entries(files).map(([name, act]) => [name, wrap(act)]);
  return Object.fromEntries(wrapped) as Files;
}

/** `existsSync` also returns false after an I/O error. */
export function exists(path: string, stat: (path: string) => unknown = statSync): boolean {
  try {
    stat(path);
    return true;
  } catch (error) {
    if (NO_SUCH_FILE.includes(codeOf(error))) return false;
    throw error;
  }
}

function* entries(path: string): Iterable<string> {
  if (!exists(path)) return;
  const directory = opendirSync(path);
  try {
    for (let entry = directory.readSync(); entry; entry = directory.readSync()) yield entry.name;
  } finally {
    directory.closeSync();
  }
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
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

function readPart(path: string, from: number, bytesMax: number): Uint8Array | undefined {
  if (!exists(path)) return undefined;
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
  ownCopy(to);
  await chmod(to, OWNER_FILE);
  await syncAsync(to);
}

async function share(from: string, to: string): Promise<void> {
  if (!(await tryLink(from, to))) await copyOf(from, to);
}

async function canLink(from: string, to: string): Promise<boolean> {
  const isLinked = await tryLink(from, to);
  if (isLinked) await rm(to);
  return isLinked;
}

async function tryLink(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to);
    return true;
  } catch (error) {
    if (!NO_LINK.includes(codeOf(error))) throw error;
    return false;
  }
}

async function sha256Of(path: string, proceed?: () => Promise<void>): Promise<string> {
  const hash = createHash("sha256");
  let chunks = 0;
  for await (const chunk of createReadStream(path)) {
    hash.update(chunk as Uint8Array);
    if (++chunks % CHUNKS_PER_STEP === 0) await proceed?.();
  }
  return hash.digest("hex");
}

function codeOf(error: unknown): unknown {
  return (error as { readonly code?: unknown }).code;
}
