import { existsSync, renameSync, rmSync } from "node:fs";
import { rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { syncAsync, syncDirectory, syncDirectoryAsync, syncFile } from "./make-directory.ts";

/**
 * Replaces a file atomically, even across a power cut: the new content gets the name only after its fsync. If this
 * throws, a file that did not exist is still missing. One that did has its old or its new content, and a power cut may
 * bring back the old.
 */
export function replaceDurably(
  path: string,
  make: (temporary: string) => void,
  sync = { file: syncFile, directory: syncDirectory },
): void {
  const temporary = `${path}.new`;
  const isNew = !existsSync(path);
  let isRenamed = false;
  try {
    make(temporary);
    sync.file(temporary);
    renameSync(temporary, path);
    isRenamed = true;
    sync.directory(dirname(path));
  } catch (error) {
    // On a full disk the partial file would waste space, and it would obstruct a restore.
    rmSync(temporary, { force: true });
    // The next start would use the file, such as a secret, although its name may never reach the disk.
    if (isNew && isRenamed) rmSync(path, { force: true });
    throw error;
  }
}

/** Like `replaceDurably` for a file that does not exist yet, without waiting for the disk on the event loop. */
export async function createDurably(
  path: string,
  make: (temporary: string) => Promise<void>,
): Promise<void> {
  const temporary = `${path}.new`;
  try {
    await make(temporary);
    await syncAsync(temporary);
    await rename(temporary, path);
    await syncDirectoryAsync(dirname(path));
  } catch (error) {
    for (const file of [temporary, path]) await rm(file, { force: true });
    throw error;
  }
}
