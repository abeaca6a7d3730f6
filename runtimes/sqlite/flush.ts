import { type FileHandle, open } from "node:fs/promises";
import { onWriteThread } from "../../src/env/spare-threads.ts";

/** Pages per backup slice, better-sqlite3's default: 400 KiB. */
const SLICE_PAGES = 100;
/** 32 MiB. Less causes needless disk work; more lengthens the final wait. */
const SYNC_PAGES = 8_192;

/**
 * With the last slice of a backup SQLite fsyncs the whole file, which blocks the process for about a second per GiB.
 * This class fsyncs in the background as the copy proceeds, and delays the last slice until the rest is durable.
 */
export class Flush {
  readonly #file: FileHandle;
  #isSyncing = false;
  /** The newest fsync. Never rejects. */
  #synced: Promise<void> = Promise.resolve();
  #failure: { readonly error: unknown } | null = null;
  /** Pages that had been copied when the newest sync began. */
  #begunAt = 0;

  /** REQUIRES: the file exists. It stays open until the copy ends, because closing it drops SQLite's locks on it. */
  static async open(path: string): Promise<Flush> {
    return new Flush(await open(path, "r+"));
  }

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /** Called between slices. Returns the pages of the next one, or 0 to wait. @throws the error of a failed fsync. */
  readonly between = (at: { readonly totalPages: number; readonly remainingPages: number }) => {
    if (this.#failure !== null) throw this.#failure.error;
    const copied = at.totalPages - at.remainingPages;
    const isLast = at.remainingPages <= SLICE_PAGES;
    if (!this.#isSyncing && copied - this.#begunAt >= (isLast ? 1 : SYNC_PAGES)) {
      this.#begunAt = copied;
      this.#isSyncing = true;
      this.#synced = this.#sync();
    }
    return isLast && this.#isSyncing ? 0 : SLICE_PAGES;
  };

  async #sync(): Promise<void> {
    try {
      await onWriteThread(() => this.#file.datasync());
    } catch (error) {
      // A later fsync may succeed, although these pages are lost.
      this.#failure = { error };
    }
    this.#isSyncing = false;
  }

  /** REQUIRES: the copy has ended. @throws the error of a failed fsync. The copy must then be discarded. */
  async close(): Promise<void> {
    await this.#synced;
    await this.#file.close();
    if (this.#failure !== null) throw this.#failure.error;
  }
}
