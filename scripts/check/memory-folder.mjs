// A temporary folder in memory. Most tests that write files spend their time waiting for fsync, which costs nothing
// there.
import { chmodSync, mkdtempSync, readFileSync, statfsSync } from "node:fs";
import { join } from "node:path";

const SHARED_MEMORY = "/dev/shm";
/** Several clusters with large values and a few installed packages exist at the same time. */
const FREE_BYTES_MIN = 8 * 2 ** 30;

/**
 * Creates the folder, which the caller deletes. Returns null if the user has chosen a `TMPDIR`, or if the machine has
 * no tmpfs that is large enough and lets programs run.
 * @returns {string | null}
 */
export function createMemoryFolder() {
  if (process.env["TMPDIR"] !== undefined) return null;
  try {
    const mount = readFileSync("/proc/mounts", "utf8")
      .split("\n")
      .findLast((line) => line.split(" ")[1] === SHARED_MEMORY);
    if (mount === undefined || mount.includes("noexec")) return null;
    const { bavail, bsize } = statfsSync(SHARED_MEMORY);
    if (bavail * bsize < FREE_BYTES_MIN) return null;
    const folder = mkdtempSync(join(SHARED_MEMORY, "gyre-"));
    // The permissions of /tmp, because the workers of nginx run as another user.
    chmodSync(folder, 0o1777);
    return folder;
  } catch {
    return null;
  }
}
