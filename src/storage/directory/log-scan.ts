/**
 * Scans the write-ahead log before SQLite does. SQLite treats the first frame with a bad checksum as the end of the
 * log, so one flipped bit silently undoes all later commits while `quick_check` still passes.
 */
import { UNSYNCED_COMMITS_MAX } from "../../core/base/limits.ts";
import type { Files } from "../../env/files.ts";
import { framesOf, type ReadLog, readLogHeader } from "../../env/sqlite-log.ts";

/**
 * The frames of the commits that a power cut interrupts may reach the disk in any order. So it takes more consecutive
 * commits than that, with the current salts and after a bad frame, to prove that an acknowledged commit is damaged.
 */
const COMMITS_BEHIND_MIN = UNSYNCED_COMMITS_MAX + 1;

/** True if acknowledged commits follow a damaged frame; false for a missing or truncated log. @throws if unreadable */
export function hidesCommits(files: Pick<Files, "readPart">, log: string): boolean {
  const read: ReadLog = (from, bytesMax) =>
    files.readPart(log, from, bytesMax) ?? new Uint8Array(0);
  const header = readLogHeader(read);
  // The header is rewritten without its own fsync, so a torn one proves nothing. The high-water mark then decides.
  if (header === null) return false;
  let isValid = true;
  let commitsBehind = 0;
  for (const frame of framesOf(read, header.pageBytes)) {
    const isCurrent = frame.salts === header.salts;
    const follows = header.sum.addFrame(frame);
    if (isValid && isCurrent && follows) continue;
    isValid = false;
    // Remnants of a commit torn by an earlier power cut stay until overwritten, and do not continue the checksum.
    if (!follows) commitsBehind = 0;
    // The damaged frame may itself be the last of a commit.
    if (isCurrent && frame.databasePages > 0) commitsBehind++;
    if (commitsBehind >= COMMITS_BEHIND_MIN) return true;
  }
  return false;
}
