/** The directory beside the database that holds a node's large values. */
import { utf8Encode } from "../../core/base/bytes.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Files } from "../../env/files.ts";
import type { Scheduler } from "../../env/scheduler.ts";
import type { ValueFile, ValueFiles } from "../../env/value-files.ts";
import type { Worker } from "../../env/worker.ts";
import type { LargeBodyCounter } from "../repair/sqlite-count.ts";
import type { SqliteDiskOptions } from "../sqlite/sqlite-disk-options.ts";
import { attempt, DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";

export const VALUES_DIRECTORY = "values";
/** The search for references to a missing directory reads about one page for each body. */
const BODIES_AT_START = 1_024;
const FINISHED_REST_MS = 24 * 3_600_000;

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
 * Logs once if the directory is missing although rows reference files in it, as when gyre.db was copied alone. Only
 * the newest rows are searched before the node serves.
 */
export class MissingValuesSearch {
  /** The database must be opened with these before `start`. */
  readonly diskOptions: Pick<SqliteDiskOptions, "onLargeBodies"> = {};
  readonly #options: DataDirectoryOptions;
  readonly #path: string;
  /** Holds where an unfinished search resumes, because a put may create the directory before a restart. */
  readonly #marker: string;
  #before = Number.MAX_SAFE_INTEGER;
  #count: LargeBodyCounter | undefined;

  constructor(options: DataDirectoryOptions, path: string) {
    this.#options = options;
    this.#path = path;
    this.#marker = `${path}.unchecked`;
    if (options.files.exists(path)) {
      // The existing entry may not be a directory.
      this.#makeDirectory();
      const saved = options.files.read(this.#marker);
      if (saved === undefined) return;
      this.#before = Number(String.fromCharCode(...saved)) || this.#before;
    }
    this.diskOptions = {
      onLargeBodies: (count) => {
        this.#count = count;
      },
    };
  }

  start(): void {
    if (!this.#search(BODIES_AT_START)) return;
    try {
      this.#options.files.write(this.#marker, utf8Encode(String(this.#before)));
    } catch {
      // A full disk must not prevent the start, so finish the search now.
      this.#options.onLongStep?.("checking");
      this.#search(Number.MAX_SAFE_INTEGER);
    }
  }

  /** None if `start` has finished the search. */
  workers(scheduler: Scheduler): Worker[] {
    const step = async (): Promise<number> =>
      (await scheduler.run("value-files", (rows) => this.#search(rows), "missing-values"))
        ? 0
        : FINISHED_REST_MS;
    return this.#count === undefined ? [] : [{ name: "missing-values", step }];
  }

  stop(): void {
    this.#count = undefined;
  }

  /** Returns true if the search must go on. */
  #search(limit: number): boolean {
    if (this.#count === undefined) return false;
    const { files, logger } = this.#options;
    const { bodies, naming, oldest } = this.#count(this.#before, limit);
    if (naming > 0) {
      logger.error("values-missing", {
        directory: this.#path,
        rows: naming,
        consequence:
          "at least these rows' values above 256 KiB are unavailable until they are repaired from other owners",
        advice: "if gyre.db was copied alone, stop the node and put `values` beside it",
      });
    } else if (bodies === limit) {
      this.#before = oldest;
      return true;
    }
    const isMarked = files.exists(this.#marker);
    // Create it, so that later starts need not search again.
    if (bodies > 0 || isMarked) this.#makeDirectory();
    if (isMarked) files.remove(this.#marker);
    this.stop();
    return false;
  }

  #makeDirectory(): void {
    const remedy = "Make the data directory writable, and move any file of that name away.";
    attempt(`create ${this.#path}`, remedy, () => this.#options.files.makeDirectory(this.#path));
  }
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
