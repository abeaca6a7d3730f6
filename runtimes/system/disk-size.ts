import { statfsSync } from "node:fs";
import type { DiskSpace } from "../../src/env/disk.ts";

/** Of the directory's disk. Some network file systems tell nothing, and Btrfs has no number of inodes. */
export function freeSpaceAt(directory: string): DiskSpace {
  try {
    const { blocks, bavail, bsize, files, ffree } = statfsSync(directory);
    const inodes = files > 0 && ffree >= 0 ? { inodes: files, freeInodes: ffree } : {};
    return { bytes: blocks * bsize, freeBytes: bavail * bsize, ...inodes };
  } catch {
    return { bytes: 0, freeBytes: 0 };
  }
}
