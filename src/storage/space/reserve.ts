/** A file that reserves disk space for deletes. It is removed when the disk fills up, and regrown when possible. */
import { memberShare } from "../../core/base/member-share.ts";
import type { Files } from "../../env/files.ts";
import type { Random } from "../../env/random.ts";

/** Enough for the log, and for the database's growth in one checkpoint. */
const RESERVE_BYTES = 16 * 1024 * 1024;
/** Each member of a machine has a log of its own. */
const MEMBER_BYTES_MIN = 4 * 1024 * 1024;
/** On a small disk the reserve is at most 1/DISK_PARTS of it. */
const DISK_PARTS = 16;
/** Bytes per write. Each write blocks the event loop. */
const SLICE_BYTES = 1024 * 1024;
/** A start writes some small files before the database can be opened. */
const START_BYTES = 256 * 1024;

/** The reserve of each of the `cores` members that share a disk of this size. Pass 0 if the size is unknown. */
export function reserveBytesOf(diskBytes: number, cores = 1): number {
  const bytes = memberShare(RESERVE_BYTES, cores, MEMBER_BYTES_MIN);
  if (diskBytes <= 0) return bytes;
  return Math.min(bytes, Math.floor(diskBytes / DISK_PARTS / cores));
}

export class Reserve {
  readonly bytes: number;
  readonly #files: Files;
  readonly #random: Random;
  readonly #path: string;
  #held: number;

  constructor(files: Files, random: Random, path: string, bytes: number) {
    this.#files = files;
    this.#random = random;
    this.#path = path;
    this.bytes = bytes;
    this.#held = files.sizeBytes(path) ?? 0;
  }

  get isWhole(): boolean {
    return this.#held >= this.bytes;
  }

  /** Returns false if the reserve was already empty. */
  giveUp(): boolean {
    if (this.#held === 0) return false;
    this.#files.remove(this.#path);
    this.#held = 0;
    return true;
  }

  /**
   * Adds one slice. Returns false on a full disk or any other failure, and can be retried. It makes no fsync: the file
   * system sets the space aside at the write, and a reserve that a power cut has shortened simply grows again.
   */
  grow(): boolean {
    if (this.isWhole) return true;
    // Random bytes, because some file systems allocate nothing for repetitive data.
    const slice = this.#random.bytes(Math.min(SLICE_BYTES, this.bytes - this.#held));
    try {
      this.#files.append(this.#path, slice);
      this.#held += slice.length;
      return true;
    } catch {
      this.#held = this.#files.sizeBytes(this.#path) ?? 0;
      return false;
    }
  }

  /** Call before a start, which needs the reserved space if the disk is full. */
  releaseForStart(): void {
    if (this.#held > 0 && !this.hasSpaceBeside(START_BYTES)) this.giveUp();
  }

  /** Whether `bytes` more fit on the disk. Tests by writing them, since only a write reveals a quota. */
  hasSpaceBeside(bytes = Math.min(SLICE_BYTES, this.bytes)): boolean {
    const probe = `${this.#path}.probe`;
    try {
      this.#files.append(probe, this.#random.bytes(bytes));
      // Some file systems report a lack of space only now, and a wrong "yes" would let puts take the space for deletes.
      this.#files.sync(probe);
      return true;
    } catch {
      return false;
    } finally {
      this.#files.remove(probe);
    }
  }
}
