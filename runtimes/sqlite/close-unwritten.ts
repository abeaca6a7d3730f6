/**
 * Closes a connection without the checkpoint that SQLite makes when it closes. After a failed fsync, the lost frames of
 * the log may read as whatever the disk held before. A checkpoint copies them over good pages without looking at their
 * checksums, and then deletes the log. Recovery at the next start does look, and stops at the last good commit.
 *
 * No driver offers SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE. But SQLite also skips the checkpoint if the path no longer leads
 * to the inode that it has open. So the database has another name for the moment of the close. If the process dies in
 * that moment, whoever locks the directory next renames it back (src/storage/directory/directory-lock.ts).
 */
import { renameSync, statSync } from "node:fs";
import { CLOSING_SUFFIX } from "../../src/env/sqlite.ts";

export interface FileId {
  readonly dev: bigint;
  readonly ino: bigint;
}

/** Undefined if there is no such file. @throws Error if the disk does not say. */
export function fileIdOf(path: string): FileId | undefined {
  try {
    return statSync(path, { bigint: true });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    throw error;
  }
}

/** An ordinary close then has nothing to copy, and only removes the empty file. False if the disk does not say. */
function isLogEmpty(path: string): boolean {
  try {
    return statSync(`${path}-wal`).size === 0;
  } catch {
    return false;
  }
}

/** Returns false, without calling `close`, if that might checkpoint. `opened` is the file that the connection has. */
export function closeUnwritten(path: string, opened: FileId, close: () => void): boolean {
  let isRenamed = false;
  try {
    const found = fileIdOf(path);
    if (found?.ino === opened.ino) {
      // SQLite compares only the inode numbers, so it would take another disk's database and log for its own.
      if (found.dev !== opened.dev) return false;
      isRenamed = !isLogEmpty(path);
      if (isRenamed) renameSync(path, path + CLOSING_SUFFIX);
    }
  } catch {
    return false;
  }
  try {
    close();
  } finally {
    if (isRenamed) renameSync(path + CLOSING_SUFFIX, path);
  }
  return true;
}
