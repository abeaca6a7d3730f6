import { rmSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { dirname } from "node:path";
import { freeSpaceAt } from "./disk-size.ts";

/** Enough for most commit batches. */
const SPACE_BYTES = 1 << 20;
/** By number, because libuv has no name for EDQUOT. */
const NO_SPACE: ReadonlyMap<number, string> = new Map([
  [constants.errno.ENOSPC, "the disk is full, or has no inodes left"],
  [constants.errno.EDQUOT, "the disk quota is exhausted"],
]);

/** What a failed write has run out of, in words. Undefined if it failed for another reason. */
export function lackOfSpace(error: unknown): string | undefined {
  return NO_SPACE.get(Math.abs((error as NodeJS.ErrnoException | null)?.errno ?? 0));
}

/** Whether no file can be created at `path`, however much space is free. */
export function lacksInodesFor(path: string): boolean {
  return freeSpaceAt(dirname(path)).freeInodes === 0;
}

/** Checks for free space, quotas included, by writing a temporary file of 1 MiB beside `path`. */
export function hasSpaceBeside(path: string): boolean {
  const probe = `${path}.room`;
  try {
    writeFileSync(probe, new Uint8Array(SPACE_BYTES), { mode: 0o600 });
    return true;
  } catch (error) {
    return lackOfSpace(error) === undefined;
  } finally {
    rmSync(probe, { force: true });
  }
}
