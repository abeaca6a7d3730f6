/** Reads the folder of unstorage's `fs` and `fs-lite` drivers, where the file `users/7` holds the key `users:7`. */

import type { Platform } from "../../program/platform/platform.ts";
import type { FolderEntry } from "../../program/platform/source-access.ts";
import { checkValueLength } from "../formats/bulk-item.ts";
import type { SourceEntry, StoreSource } from "./source.ts";

interface FoundFile {
  /** Relative to the root, with slashes. */
  readonly path: string;
  readonly kind: FolderEntry["kind"];
}

/** @throws Error if a folder cannot be listed. */
export async function findFiles(platform: Platform, root: string): Promise<FoundFile[]> {
  const files: FoundFile[] = [];
  const folders = [""];
  for (const folder of folders) {
    for (const { name, kind } of await platform.sources.listFolder(`${root}/${folder}`)) {
      if (kind === "folder") folders.push(`${folder}${name}/`);
      else files.push({ path: folder + name, kind });
    }
  }
  return files;
}

export function openUnstorage(
  platform: Platform,
  root: string,
  files: readonly FoundFile[],
): StoreSource {
  return {
    name: root,
    keyCount: files.length,
    async *entries({ notes, skips }) {
      for (const { path, kind } of files) {
        const key = path.replaceAll("/", ":");
        // A link may lead out of the folder, and reading a pipe may never end.
        if (kind !== "file") notes.skip("symbolic link or special file", key, "links");
        // The files `a:b` and `a/b` would overwrite each other.
        else if (/[:?\\]/.test(path))
          yield {
            key: path,
            fault: "unstorage cannot read a file with : ? or \\ in its name: rename it",
          };
        else if (!skips(key)) yield await readEntry(platform, key, `${root}/${path}`);
      }
    },
    close: () => Promise.resolve(),
  };
}

async function readEntry(
  { files, sources }: Platform,
  key: string,
  path: string,
): Promise<SourceEntry> {
  try {
    const fault = checkValueLength((await files.sizeBytes(path)) ?? 0);
    return fault === null ? { key, value: await sources.readFile(path) } : { key, fault };
  } catch (error) {
    return { key, fault: (error as Error).message };
  }
}
