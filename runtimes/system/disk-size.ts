import { statfsSync } from "node:fs";
import { statfs } from "node:fs/promises";
import type { DiskSpace } from "../../src/env/disk.ts";

const UNKNOWN: DiskSpace = { bytes: 0, freeBytes: 0 };

/** What statfs returns. Older runtimes give no `frsize`. */
interface Counts extends Record<"blocks" | "bavail" | "bsize" | "files" | "ffree", number> {
  readonly frsize?: number;
}

/** Some network file systems tell nothing, and Btrfs has no number of inodes. */
export function spaceOf({ blocks, bavail, bsize, frsize, files, ffree }: Counts): DiskSpace {
  // Blocks are counted in `frsize`. `bsize` is the best size for a transfer, which on virtiofs is 256 times as much.
  const blockBytes = frsize || bsize;
  const inodes = files > 0 && ffree >= 0 ? { inodes: files, freeInodes: ffree } : {};
  return { bytes: blocks * blockBytes, freeBytes: bavail * blockBytes, ...inodes };
}

/** Of the directory's disk. */
export function freeSpaceAt(directory: string): DiskSpace {
  try {
    return spaceOf(statfsSync(directory));
  } catch {
    return UNKNOWN;
  }
}

/** The same, without blocking the event loop. */
export function fetchFreeSpace(directory: string): Promise<DiskSpace> {
  return statfs(directory).then(spaceOf, () => UNKNOWN);
}
