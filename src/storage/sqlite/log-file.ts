/**
 * Two rules for syncing the write-ahead log on a disk that fails. Linux reports a failed write once to each open
 * descriptor. It keeps the pages readable, marks them clean, and never writes them again.
 */
import type { Files, SyncedFile } from "../../env/files.ts";
import { SqliteError } from "../../env/sqlite.ts";

/**
 * Gives the blocking and the background fsync a descriptor each. They may overlap, and on a shared one the error would
 * reach only one of them, while the other reported success for the same pages.
 */
export function openLogFile(open: () => SyncedFile): SyncedFile {
  const background = open();
  let blocking: SyncedFile;
  try {
    blocking = open();
  } catch (error) {
    background.close();
    throw error;
  }
  return {
    sync: (done) => background.sync(done),
    syncNow: () => blocking.syncNow(),
    ...(blocking.readStart && { readStart: blocking.readStart.bind(blocking) }),
    ...(blocking.writeStart && { writeStart: blocking.writeStart.bind(blocking) }),
    close: () => {
      background.close();
      blocking.close();
    },
  };
}

/**
 * Puts the log that the last process left on the disk, as it reads now. An fsync would skip the pages of one that has
 * failed, and the commits that follow them would be lost with the cache. A checkpoint could need free space.
 */
export function persistLog(files: Pick<Files, "exists" | "rewrite">, log: string): void {
  if (files.exists(log)) files.rewrite(log);
}

/** The same kind as when SQLite's own fsync fails. For any other, the node would write markers before it stops. */
export function syncError(cause: unknown): SqliteError {
  return new SqliteError("io", cause instanceof Error ? cause.message : String(cause), { cause });
}
