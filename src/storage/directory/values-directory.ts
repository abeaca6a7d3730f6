/** The directory beside the database that holds a node's large values. */
import { DiskFullError } from "../../env/disk.ts";
import type { Files } from "../../env/files.ts";
import type { ValueFile, ValueFiles } from "../../env/value-files.ts";
import type { LargeBodyCount } from "../repair/sqlite-count.ts";
import type { SqliteDiskOptions } from "../sqlite/sqlite-disk-options.ts";
import { attempt, DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";

export const VALUES_DIRECTORY = "values";

/** The directory's path. It may not exist yet. @throws DataDirectoryError */
export function pathOfValues(data: string, files: Files): string {
  const path = `${data}/${VALUES_DIRECTORY}`;
  // With a link, evidence and free space would concern another location, and an unmounted target would look empty.
  if (files.isSymbolicLink(path)) {
    throw new DataDirectoryError(
      `Cannot use ${path}: it is a symbolic link. Move the whole directory, and pass its new path to --data.`,
    );
  }
  // A manual copy may have widened its permissions.
  attempt(`restrict access to ${path}`, "Make this user own it.", () => files.closeToOthers(path));
  return path;
}

/**
 * Logs once if the directory is missing although rows reference files in it, as when gyre.db was copied alone. `open`
 * must open the database with the given options, and may do so more than once.
 */
export function reportMissingValues<T>(
  { files, logger }: Pick<DataDirectoryOptions, "files" | "logger">,
  path: string,
  open: (options: Pick<SqliteDiskOptions, "onLargeBodies">) => T,
): T {
  const make = (): void => {
    const remedy = "Make the data directory writable, and move any file of that name away.";
    attempt(`create ${path}`, remedy, () => files.makeDirectory(path));
  };
  if (files.exists(path)) {
    // The existing entry may not be a directory.
    make();
    return open({});
  }
  let found: LargeBodyCount = { bodies: 0, naming: 0 };
  const opened = open({
    onLargeBodies: (count) => {
      found = count;
    },
  });
  if (found.naming > 0) {
    logger.error("values-missing", {
      directory: path,
      rows: found.naming,
      consequence:
        "these rows' values above 256 KiB are unavailable until they are repaired from other owners",
      advice: "if gyre.db was copied alone, stop the node and put `values` beside it",
    });
  }
  // Create it, so that later starts need not count again.
  if (found.bodies > 0) make();
  return opened;
}

/** Value files whose removal is deferred while a backup that may reference them is running. */
export class KeptValues implements ValueFiles {
  readonly #files: ValueFiles;
  readonly #isTight: () => boolean;
  /** Deferred removals; null unless `keep` is active. */
  #removed: Set<string> | null = null;

  /** `isTight` returns true if the remaining disk space is reserved for other writes. */
  constructor(files: ValueFiles, isTight: () => boolean) {
    this.#files = files;
    this.#isTight = isTight;
  }

  async create(name: string): Promise<ValueFile> {
    this.#refuseIfTight();
    const file = await this.#files.create(name);
    return {
      append: async (bytes) => {
        this.#refuseIfTight();
        await file.append(bytes);
      },
      end: () => file.end(),
      abandon: () => file.abandon(),
    };
  }

  read(name: string, at: number, length: number): Promise<Uint8Array | undefined> {
    return this.#files.read(name, at, length);
  }

  sizeBytes(name: string): number | undefined {
    return this.#removed?.has(name) === true ? undefined : this.#files.sizeBytes(name);
  }

  async remove(name: string): Promise<void> {
    if (this.#removed === null) await this.#files.remove(name);
    else this.#removed.add(name);
  }

  markDamaged(name: string): Promise<void> {
    return this.#files.markDamaged(name);
  }

  async *names(): AsyncIterable<string> {
    for await (const name of this.#files.names()) {
      if (this.#removed?.has(name) !== true) yield name;
    }
  }

  /**
   * Defers removals until the returned function is called. If the process ends first, the next one sweeps the
   * unreferenced files. REQUIRES: no other `keep` is active.
   */
  keep(): () => Promise<void> {
    const removed = new Set<string>();
    this.#removed = removed;
    return async () => {
      this.#removed = null;
      for (const name of removed) await this.#files.remove(name);
    };
  }

  #refuseIfTight(): void {
    if (this.#isTight())
      throw new DiskFullError("the remaining space is reserved for deletes and small values");
  }
}
