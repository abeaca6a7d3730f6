import { utf8Decode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { parseNamespaceId } from "../../core/base/ids.ts";
import { type Key, makeKey } from "../../core/base/key.ts";
import { PIECE_BYTES } from "../../core/base/limits.ts";
import type { Scheduler } from "../../env/scheduler.ts";
import type { ValueFiles } from "../../env/value-files.ts";
import type { Worker } from "../../env/worker.ts";
import { HEADER_BYTES, lastPieceOf, readFileHeader } from "./piece-format.ts";
import { readPiece } from "./read-piece.ts";

const REST_MS = 500;
const FILES_PER_STEP = 32;
/** Each file is freed in parts, and a shutdown waits for the current step. */
const REMOVED_PER_STEP = 4;

/** The sweeper's view of the rows. */
export interface NamingRows {
  /** True while the rows of a restored backup cannot be looked up by key. */
  isRestoring(): boolean;
  /** The files that the key's rows reference. Null if any row is unreadable. */
  named(key: Key): ReadonlySet<string> | null;
  /** Resolves when the rows that `named` has read are durable. Rejects with DiskFullError after a rollback. */
  whenDurable(): Promise<void>;
  /** Makes those rows survive a power cut, even with `durability=process`. @throws DiskFullError */
  syncIfLazy(): void;
}

interface Suspect {
  readonly key: Key;
  readonly isEvidence: boolean;
}

/**
 * Removes unreferenced value files. There is no reference counting, because a row can drop a reference in many ways and
 * the process can die at any time. Instead, any operation that may have dropped the last reference submits the file for
 * a check. After an unclean stop, all files are checked.
 */
export class ValueSweeper implements Worker {
  readonly name = "sweep-values";
  readonly #files: ValueFiles;
  readonly #hasher: Hasher;
  readonly #scheduler: Scheduler;
  readonly #rows: NamingRows;
  readonly #isHeld: (name: string) => boolean;
  /** The files to check, each with the key whose rows may reference it. */
  readonly #suspects = new Map<string, Suspect>();
  /** The database may have lost commits. The files of the lost rows are then kept as evidence. */
  readonly #hasLostRows: boolean;
  /** The full sweep in progress, or null. */
  #walk: AsyncIterator<string> | null = null;
  #isWalkDue: boolean;

  /** `isWalkDue`: the last process may have left unreferenced files. */
  constructor(
    parts: {
      readonly valueFiles: ValueFiles;
      readonly hasher: Hasher;
      readonly scheduler: Scheduler;
    },
    rows: NamingRows,
    isHeld: (name: string) => boolean,
    isWalkDue: boolean,
  ) {
    this.#files = parts.valueFiles;
    this.#hasher = parts.hasher;
    this.#scheduler = parts.scheduler;
    this.#rows = rows;
    this.#isHeld = isHeld;
    this.#hasLostRows = rows.isRestoring();
    this.#isWalkDue = isWalkDue || this.#hasLostRows;
  }

  /** Whether unreferenced files may exist, now or once the current writers finish. */
  get isDue(): boolean {
    return this.#isWalkDue || this.#walk !== null || this.#suspects.size > 0;
  }

  /** A row of the key no longer references the file, or may never do so. */
  suspect(name: string, key: Key): void {
    this.#suspects.set(name, { key, isEvidence: false });
  }

  /** An unreadable row was removed, and it could have referenced any file. */
  suspectAll(): void {
    this.#isWalkDue = true;
  }

  readonly step = async (): Promise<number> => {
    if (this.#rows.isRestoring() || !this.isDue) return REST_MS;
    const isMore = await this.#scheduler.run("value-files", () => this.#judge());
    if (this.#walk === null && !this.#isWalkDue) return isMore ? 0 : REST_MS;
    await this.#walkOn();
    return 0;
  };

  /** Returns true if more files may be left to remove. */
  async #judge(): Promise<boolean> {
    const named: (readonly [string, Suspect])[] = [];
    const unnamed: (readonly [string, Suspect])[] = [];
    for (const [name, suspect] of this.#suspects) {
      if (unnamed.length === REMOVED_PER_STEP) break;
      // A held file stays queued.
      if (this.#isHeld(name)) continue;
      const names = this.#rows.named(suspect.key);
      // Stays queued too: there is no notification when the unreadable row is rewritten without this file.
      if (names === null) continue;
      (names.has(name) ? named : unnamed).push([name, suspect]);
    }
    if (named.length + unnamed.length === 0) return false;
    await this.#rows.whenDurable();
    for (const [name, suspect] of named) {
      // A row that was replaced meanwhile has submitted the file again.
      if (this.#suspects.get(name) === suspect) this.#suspects.delete(name);
    }
    if (unnamed.length > 0) this.#rows.syncIfLazy();
    for (const [name, { isEvidence }] of unnamed) {
      if (isEvidence) await this.#files.markDamaged(name);
      else await this.#files.remove(name);
      this.#suspects.delete(name);
    }
    return unnamed.length === REMOVED_PER_STEP;
  }

  async #walkOn(): Promise<void> {
    if (this.#walk === null) {
      this.#isWalkDue = false;
      this.#walk = this.#files.names()[Symbol.asyncIterator]();
    }
    for (let i = 0; i < FILES_PER_STEP; i++) {
      const next = await this.#walk.next();
      if (next.done === true) {
        this.#walk = null;
        return;
      }
      await this.#checkFile(next.value);
    }
  }

  /** A held file is queued like any other, because a reader does not submit it when it lets go. */
  async #checkFile(name: string): Promise<void> {
    // Its writer may finish during the reads below, so a held file that looks incomplete is never removed.
    const wasHeld = this.#isHeld(name);
    const header = await this.#files.read(name, 0, HEADER_BYTES);
    if (header === undefined) return;
    const row = readFileHeader(this.#hasher, name, header);
    if (row !== null) {
      const key = makeKey(this.#hasher, parseNamespaceId(row.namespace), utf8Decode(row.bytes));
      if (!this.#suspects.has(name)) {
        this.#suspects.set(name, { key, isEvidence: this.#hasLostRows });
      }
    } else if (!wasHeld && !(await this.#isEnded(name)) && !this.#isHeld(name)) {
      await this.#files.remove(name);
    }
  }

  /** A file with a corrupt header may still be referenced, so it is kept unless it was never completed. */
  async #isEnded(name: string): Promise<boolean> {
    const number = lastPieceOf(this.#files.sizeBytes(name) ?? 0);
    const piece = await readPiece(this.#files, this.#hasher, name, number);
    return typeof piece !== "string" && piece.length < PIECE_BYTES;
  }
}
