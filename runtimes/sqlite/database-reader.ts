/** Reads the file and the log of an open database directly, beside SQLite. */
import { closeSync, fstatSync, openSync, read, readSync } from "node:fs";
import { spareThreads } from "../../src/env/spare-threads.ts";
import { SqliteError } from "../../src/env/sqlite.ts";
import {
  FRAME_HEADER_BYTES,
  framesOf,
  LOG_HEADER_BYTES,
  type ReadLog,
  readLogHeader,
} from "../../src/env/sqlite-log.ts";
import { CAN_READ_AHEAD } from "../system/page-file.ts";
import { fileIdOf } from "./close-unwritten.ts";

/**
 * SQLite locks bytes from this offset on, and never stores anything in their page. On Windows, locks are mandatory,
 * and reading those bytes through another descriptor fails (https://www.sqlite.org/fileformat2.html section 1.4).
 */
const LOCK_PAGE_AT = 2 ** 30;

/** The database as of its newest commit. Pages are counted from 0. */
export interface CommittedState {
  readonly pages: number;
  /** The pages whose newest content is in the log, with its offset there. It stays until the next write. */
  readonly logged: ReadonlyMap<number, number>;
}

/** At least what a checkpoint would change in the file now. */
export interface CheckpointChanges {
  readonly overwritten: ReadonlySet<number>;
  /** The file keeps at least this many pages. */
  readonly keptPages: number;
}

/** Reads throw a SqliteError of the kind "corrupt", as SQLite's own do after EIO. */
export class DatabaseReader {
  readonly pageBytes: number;
  #file: number | null;
  /** Null for a connection that has no log. */
  #log: number | null;

  /** REQUIRES: the connection has read from the database, and so has opened its log. */
  constructor(path: string, pageBytes: number) {
    this.pageBytes = pageBytes;
    // The log comes first. It has no locks, so it can be closed again if the database cannot be opened.
    this.#log = fileIdOf(`${path}-wal`) === undefined ? null : openSync(`${path}-wal`, "r");
    try {
      this.#file = openSync(path, "r");
    } catch (error) {
      if (this.#log !== null) closeSync(this.#log);
      throw error;
    }
  }

  /** What a recovery would find. The checksums exclude the frames of open, rolled-back and failed transactions. */
  committed(): CommittedState {
    let pages = Math.ceil(fstatSync(this.#descriptor()).size / this.pageBytes);
    const logged = new Map<number, number>();
    const header = readLogHeader(this.readLog);
    if (header === null) return { pages, logged };
    const uncommitted = new Map<number, number>();
    for (const frame of framesOf(this.readLog, this.pageBytes)) {
      if (frame.salts !== header.salts || !header.sum.addFrame(frame)) break;
      uncommitted.set(frame.page - 1, frame.contentAt);
      if (frame.databasePages === 0) continue;
      for (const [page, at] of uncommitted) logged.set(page, at);
      uncommitted.clear();
      pages = frame.databasePages;
    }
    return { pages, logged };
  }

  /** A checkpoint looks at neither the log's header nor the checksums, so this does not rely on them. */
  checkpointChanges(): CheckpointChanges {
    const overwritten = new Set<number>();
    let keptPages = Number.POSITIVE_INFINITY;
    let salts: bigint | undefined;
    for (const frame of framesOf(this.readLog, this.pageBytes)) {
      salts ??= frame.salts;
      if (frame.salts !== salts) break;
      overwritten.add(frame.page - 1);
      if (frame.databasePages > 0) keptPages = Math.min(keptPages, frame.databasePages);
    }
    return { overwritten, keptPages };
  }

  /** The page of each frame that `checkpointChanges` counts. It reads only their headers, which is much cheaper. */
  loggedPages(): number[] {
    const pages: number[] = [];
    if (this.#log === null) return pages;
    const header = Buffer.alloc(FRAME_HEADER_BYTES);
    let salts: number | undefined;
    for (let at = LOG_HEADER_BYTES; ; at += FRAME_HEADER_BYTES + this.pageBytes) {
      if (readFully(this.#log, header, at) < header.length) return pages;
      // The first salt changes with each restart of the log.
      salts ??= header.readUInt32BE(8);
      if (header.readUInt32BE(8) !== salts) return pages;
      pages.push(header.readUInt32BE(0) - 1);
    }
  }

  readonly readLog: ReadLog = (from, bytesMax) => {
    const bytes = new Uint8Array(bytesMax);
    return bytes.subarray(0, this.#log === null ? 0 : readFully(this.#log, bytes, from));
  };

  /** Blocks. The lock page, and what lies beyond the end of the file, read as zeros. REQUIRES: `bytes` is all zeros. */
  readPage(page: number, bytes: Uint8Array = new Uint8Array(this.pageBytes)): Uint8Array {
    const at = page * this.pageBytes;
    if (at !== LOCK_PAGE_AT) readFully(this.#descriptor(), bytes, at);
    return bytes;
  }

  /** As `readPage`, for as many pages as fill `bytes`. */
  readRun(first: number, bytes: Uint8Array): void {
    const at = first * this.pageBytes;
    const toLock = LOCK_PAGE_AT - at;
    const before = toLock < 0 ? bytes : bytes.subarray(0, toLock);
    const after = bytes.subarray(before.length + this.pageBytes);
    readFully(this.#descriptor(), before, at);
    readFully(this.#descriptor(), after, LOCK_PAGE_AT + this.pageBytes);
  }

  /** Fills `bytes` from the page `first` on, like `readPage`. It blocks only where a background read drops locks. */
  async readPages(first: number, bytes: Uint8Array): Promise<void> {
    const at = first * this.pageBytes;
    const lockPage = LOCK_PAGE_AT - at;
    if (lockPage < 0 || lockPage >= bytes.length) return await this.#readRange(at, bytes);
    const afterLockPage = lockPage + this.pageBytes;
    await this.#readRange(at, bytes.subarray(0, lockPage));
    bytes.fill(0, lockPage, afterLockPage);
    await this.#readRange(at + afterLockPage, bytes.subarray(afterLockPage));
  }

  async #readRange(at: number, bytes: Uint8Array): Promise<void> {
    let done = 0;
    for (let count = -1; count !== 0 && done < bytes.length; done += count) {
      const rest = bytes.subarray(done);
      count = CAN_READ_AHEAD
        ? await spareThreads.take(() => readInBackground(this.#descriptor(), rest, at + done))
        : readFully(this.#descriptor(), rest, at + done);
    }
    bytes.fill(0, done);
  }

  /**
   * REQUIRES: the connection is closed, because this drops the process's locks on the file
   * (https://www.sqlite.org/howtocorrupt.html section 2.2).
   */
  close(): void {
    closeSync(this.#descriptor());
    if (this.#log !== null) closeSync(this.#log);
    this.#file = null;
    this.#log = null;
  }

  #descriptor(): number {
    if (this.#file === null) throw new SqliteError("other", "the database was closed");
    return this.#file;
  }
}

/** Returns the number of bytes read, which is short only at the end of the file. */
function readFully(file: number, bytes: Uint8Array, at: number): number {
  let done = 0;
  try {
    for (let count = -1; count !== 0 && done < bytes.length; done += count) {
      count = readSync(file, bytes, done, bytes.length - done, at + done);
    }
  } catch (error) {
    throw readError(error as Error);
  }
  return done;
}

function readInBackground(file: number, bytes: Uint8Array, at: number): Promise<number> {
  return new Promise((resolve, reject) => {
    read(file, bytes, 0, bytes.length, at, (error, count) => {
      if (error) reject(readError(error));
      else resolve(count);
    });
  });
}

function readError(cause: Error): SqliteError {
  return new SqliteError("corrupt", cause.message, { cause });
}
