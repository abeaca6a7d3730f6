/** Takes and tests kernel locks, through SQLite. */
import { existsSync, linkSync, rmSync, statSync } from "node:fs";
import { LockedError } from "../../src/env/files.ts";
import { type SqliteDatabase, type SqliteDriver, SqliteError } from "../../src/env/sqlite.ts";
import { nameDiskFault } from "./disk-fault.ts";

/** The first round creates the file and the second locks it. More are needed only in a race with a stopping process. */
const LOCK_ROUNDS_MAX = 16;
/** SQLite's smallest page. An open database has at least one. */
const PAGE_BYTES_MIN = 512;

/**
 * node:fs has no flock, and a pid file survives kill -9 and misleads once the pid is reused. SQLite takes a kernel lock
 * that ends with the process, so the lock is an empty database held in an exclusive transaction. Nothing else in this
 * process may open the file: closing any descriptor drops a POSIX lock (https://www.sqlite.org/howtocorrupt.html, 2.2).
 * @throws LockedError if another process, or this one, holds the lock.
 */
export function takeLock(driver: SqliteDriver, path: string): { release(): void } {
  for (let round = 0; round < LOCK_ROUNDS_MAX; round++) {
    const before = idOf(path);
    const database = driver.open(path);
    try {
      if (before !== undefined) {
        holdExclusively(database, path);
        // The previous holder may have removed the file as we opened it. We would then hold an unlinked file, and the
        // next process would lock a different one.
        if (before === idOf(path)) return held(database, path, before);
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

function held(database: SqliteDatabase, path: string, id: string): { release(): void } {
  return {
    release: () => {
      // Unlink while holding the lock. A process that has opened the old file notices by the check in takeLock.
      // The path may lead to another process's lock by now.
      if (idOf(path) === id) rmSync(path, { force: true });
      database.close();
    },
  };
}

/** Implements Files.idOf. */
export function idOf(path: string): string | undefined {
  try {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    throw nameDiskFault(error);
  }
}

/** Implements Files.isDatabaseOpen. Only SQLite opens the file, and it keeps the locks of its other connections. */
export function isDatabaseOpen(driver: SqliteDriver, path: string): boolean {
  // SQLite would delete the log of an empty file.
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) < PAGE_BYTES_MIN) return false;
  // A node's exclusive lock refuses a reader. Otherwise the reader fails to lock the file, before it opens the log.
  if (isBusy(driver, path, true)) return true;
  if (!existsSync(`${path}-shm`)) return false;
  // Other programs hold a shared lock, which refuses only a writer. A writer would checkpoint the log when it closes,
  // so it gets the file under a second name, which has no log.
  const alias = `${path}-probe`;
  try {
    rmSync(alias, { force: true });
    linkSync(path, alias);
  } catch {
    // Without hard links, such a program is noticed when the database is opened.
    return false;
  }
  try {
    return isBusy(driver, alias, false);
  } finally {
    for (const suffix of ["-wal", ""]) rmSync(alias + suffix, { force: true });
  }
}

function isBusy(driver: SqliteDriver, path: string, readOnly: boolean): boolean {
  let database: SqliteDatabase | undefined;
  try {
    database = driver.open(path, { readOnly });
    database.exec("PRAGMA busy_timeout=0; PRAGMA locking_mode=EXCLUSIVE; PRAGMA schema_version");
    return false;
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    return error.kind === "busy";
  } finally {
    database?.close();
  }
}
