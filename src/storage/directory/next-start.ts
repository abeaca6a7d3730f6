/** Marker files beside the database, in which a running node or `gyre verify` requests work from the next start. */
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import type { Files } from "../../env/files.ts";
import type { Logger } from "../../env/logger.ts";
import type { SqliteDiskOptions } from "../sqlite/sqlite-disk-options.ts";
import { attempt } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { RepairHistory } from "./repair-history.ts";

const NOTHING = new Uint8Array(0);
export const SCRUB_FILE = "gyre.db.scrub";

/**
 * Makes the next start check the structure, and the node then scrub every row. The markers are empty and never read, so
 * it does not matter which user owns them. REQUIRES: the caller holds the lock. @throws DataDirectoryError
 */
export function requestRepair({ path, files }: Pick<DataDirectoryOptions, "path" | "files">): void {
  attempt(`request a repair in ${path}`, "It must be writable, and have free space.", () => {
    for (const name of ["gyre.db.suspect", SCRUB_FILE]) files.write(`${path}/${name}`, NOTHING);
  });
}

/** Makes this start or the next check the structure. */
export function requestCheck({ path, files }: Pick<DataDirectoryOptions, "path" | "files">): void {
  files.write(`${path}/gyre.db.suspect`, NOTHING);
}

export class NextStart {
  readonly history: RepairHistory;
  readonly #files: Files;
  readonly #logger: Logger;
  readonly #condemned: string;
  readonly #disordered: string;
  readonly #suspect: string;
  readonly #scrub: string;
  #isSuspected = false;

  constructor(parts: Pick<DataDirectoryOptions, "path" | "files" | "clock" | "logger">) {
    const database = `${parts.path}/gyre.db`;
    this.history = new RepairHistory(parts);
    this.#files = parts.files;
    this.#logger = parts.logger;
    this.#condemned = `${database}.condemned`;
    this.#disordered = `${database}.disordered`;
    this.#suspect = `${database}.suspect`;
    this.#scrub = `${parts.path}/${SCRUB_FILE}`;
  }

  /** How a running node reports what it finds. Each exit is recorded first, so that no repair goes uncounted. */
  get reports(): Pick<
    SqliteDiskOptions,
    "onCorruption" | "onDisorder" | "onFailure" | "onSuspect"
  > {
    return {
      onCorruption: (reason) => {
        this.history.ending(reason, true);
        this.#condemn(reason);
      },
      onDisorder: (symptom) => {
        // The marker remains from a start that could not reorder the only copy.
        if (this.isReorderRequested) return false;
        this.history.ending(symptom, true);
        this.requestReorder();
        return true;
      },
      onFailure: (symptom) => {
        if (this.#files.exists(this.#condemned)) return;
        this.history.ending(symptom, false);
        this.#requestCheck();
      },
      onSuspect: () => this.#requestCheck(),
    };
  }

  /** The database's structure seems broken, and it must not be used again unless a check finds it sound. */
  #condemn(reason: string): void {
    this.#files.write(this.#condemned, utf8Encode(reason));
  }

  get condemnation(): string | undefined {
    const reason = this.#files.read(this.#condemned);
    return reason === undefined ? undefined : utf8Decode(reason);
  }

  clearCondemnation(): void {
    this.#files.remove(this.#condemned);
  }

  /** Requests a reorder after a key was found corrupt. */
  requestReorder(): void {
    this.#files.write(this.#disordered, NOTHING);
  }

  get isReorderRequested(): boolean {
    return this.#files.exists(this.#disordered);
  }

  clearReorder(): void {
    this.#files.remove(this.#disordered);
  }

  /** Requests a full structure check after a damaged row. If the marker cannot be written, the check is skipped. */
  #requestCheck(): void {
    if (this.#isSuspected) return;
    this.#isSuspected = true;
    try {
      this.#files.write(this.#suspect, NOTHING);
    } catch (error) {
      this.#logger.warn("suspicion-not-written", { file: this.#suspect, reason: String(error) });
    }
  }

  get isCheckRequested(): boolean {
    return this.#files.exists(this.#suspect);
  }

  clearCheck(): void {
    this.#isSuspected = false;
    this.#files.remove(this.#suspect);
  }

  get isScrubRequested(): boolean {
    return this.#files.exists(this.#scrub);
  }

  clearScrub(): void {
    this.#files.remove(this.#scrub);
  }

  /** Removes all markers, because their database is gone. */
  forget(): void {
    this.clearCondemnation();
    this.clearReorder();
    this.clearCheck();
    this.clearScrub();
    this.history.forget();
  }
}
