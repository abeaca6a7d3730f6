/**
 * Overwrites the unused bytes of a database file with zeros (docs/internals/erasure.md). It changes no byte that SQLite
 * reads, so any part of its writes may be lost.
 */
import { closeSync, fdatasyncSync, openSync, writeSync } from "node:fs";
import { SqliteError } from "../../src/env/sqlite.ts";
import type { DatabaseReader } from "./database-reader.ts";
import { RUN_PAGES, StaleBytes } from "./stale-bytes.ts";
import type { ByteRange } from "./unused-space.ts";

/** After this many frames of the log for each page of the file, visiting all pages is cheaper than tracking more. */
const TRACKED_FRAMES_PER_PAGE = 2;

export class PageEraser {
  readonly #source: DatabaseReader;
  readonly #file: number;
  readonly #zeros: Buffer;
  /** One bit for each page, set if it was erased and has not been written since. */
  #erased = new Uint8Array(0);
  /** The pass has yet to visit the pages below this one. It descends, because SQLite moves pages towards the front. */
  #next = Number.POSITIVE_INFINITY;
  /** At 0, no page counts as erased, and so none needs tracking. */
  #framesLeft = 0;
  #isUnsynced = false;

  constructor(source: DatabaseReader, path: string) {
    this.#source = source;
    this.#zeros = Buffer.alloc(source.pageBytes);
    this.#file = openSync(path, "r+");
  }

  /** Never throws, so that the checkpoint runs. */
  beforeCheckpoint(): void {
    if (this.#framesLeft <= 0) return;
    try {
      const pages = this.#source.loggedPages();
      for (const page of pages) this.#mark(page, false);
      this.#framesLeft -= pages.length;
    } catch {
      // Any page may change.
      this.#framesLeft = 0;
    }
    if (this.#framesLeft <= 0) this.#erased.fill(0);
  }

  /** As SqliteDatabase.eraseUnused. `onWrite` is called before the file changes. */
  step(reads: number, onWrite: () => void): boolean {
    const stale = new StaleBytes(this.#source);
    const visited: number[] = [];
    while (this.#next > 1 && stale.reads < reads) {
      const pages = this.#take(RUN_PAGES, stale.filePages);
      stale.visit(pages);
      visited.push(...pages);
    }
    const isMore = this.#next > 1;
    if (!isMore) this.#next = Number.POSITIVE_INFINITY;
    const ranges = stale.finish();
    if (ranges.length > 0) onWrite();
    this.#overwrite(ranges, !isMore);
    for (const page of visited) this.#mark(page, true);
    this.#framesLeft = TRACKED_FRAMES_PER_PAGE * stale.filePages;
    return isMore;
  }

  /** The next pages of the pass, in ascending order. The first page of the file holds only the schema. */
  #take(pagesMax: number, filePages: number): number[] {
    const bytes = Math.ceil(filePages / 8);
    if (bytes > this.#erased.length) {
      const grown = new Uint8Array(bytes);
      grown.set(this.#erased);
      this.#erased = grown;
    }
    const pages: number[] = [];
    let page = Math.min(this.#next, filePages);
    while (page > 1 && pages.length < pagesMax) {
      page--;
      const bits = this.#erased[page >>> 3] ?? 0;
      if (bits === 0xff) page -= page & 7;
      else if ((bits & (1 << (page & 7))) === 0) pages.push(page);
    }
    this.#next = page;
    return pages.reverse();
  }

  #mark(page: number, isErased: boolean): void {
    const bits = this.#erased[page >>> 3];
    if (bits === undefined) return;
    const bit = 1 << (page & 7);
    this.#erased[page >>> 3] = isErased ? bits | bit : bits & ~bit;
  }

  /** One sync for each pass suffices, because the first pass after a crash visits every page again. */
  #overwrite(ranges: readonly ByteRange[], isLastStep: boolean): void {
    this.#isUnsynced ||= ranges.length > 0;
    try {
      for (const [start, end] of ranges) {
        for (let at = start; at < end;) at += writeSync(this.#file, this.#zeros, 0, end - at, at);
      }
      if (!(isLastStep && this.#isUnsynced)) return;
      fdatasyncSync(this.#file);
      this.#isUnsynced = false;
    } catch (cause) {
      // A file system that copies on write needs space even for this.
      const { code, message } = cause as NodeJS.ErrnoException;
      throw new SqliteError(code === "ENOSPC" || code === "EDQUOT" ? "full" : "io", message, {
        cause,
      });
    }
  }

  /** REQUIRES: the connection is closed, as for DatabaseReader.close. */
  close(): void {
    closeSync(this.#file);
  }
}
