import { readU64, writeU64 } from "../../core/encoding/big-endian.ts";
import type { Files } from "../../env/files.ts";
import type { Logger } from "../../env/logger.ts";

const NUMBER_BYTES = 16;
const MARK_BYTES = 2 * NUMBER_BYTES;

/**
 * The number of the newest durable commit, written beside the database without fsync. A database that is behind this
 * mark has lost commits, even if its log shows no damage (it was truncated or removed). Commits without rows count too,
 * such as a voter's promise.
 *
 * Format: eight big-endian bytes, then their complement to detect a torn write. A second such pair holds the newest
 * fully synced commit (promises are committed that way) and is itself fsynced. A database that reaches the second
 * number has lost at most rows.
 */
export class HighWater {
  /** The mark's value at open; 0 if it was missing or torn. */
  readonly found: number;
  /** The newest fully synced commit; 0 when that is not known. */
  readonly foundFull: number;
  readonly #files: Files;
  readonly #logger: Logger;
  readonly #path: string;
  readonly #mark: { write(bytes: Uint8Array): void; close(): void };
  readonly #bytes = new Uint8Array(MARK_BYTES);
  #isFailing = false;
  /** The disk may hold a mark this high until a lower one is synced. A new database counts from 0 again. */
  #highest: number;

  constructor(files: Files, logger: Logger, path: string) {
    const bytes = files.read(path);
    this.found = decodeHighWater(bytes);
    this.foundFull = decodeNumber(bytes, NUMBER_BYTES);
    this.#highest = this.found;
    this.#files = files;
    this.#logger = logger;
    this.#path = path;
    this.#mark = files.openMark(path);
  }

  /**
   * A failure here does not fail the commit: an older mark is still valid and only detects less. `isFull` means the
   * commit was fully synced. The mark is then synced too, before any response that depends on the commit.
   */
  write(commit: number, isFull = false): void {
    this.#set(0, commit);
    if (isFull) this.#set(NUMBER_BYTES, commit);
    try {
      this.#mark.write(this.#bytes);
      if (isFull || commit < this.#highest) {
        this.#files.sync(this.#path);
        this.#highest = commit;
      }
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing) {
        const reason = error instanceof Error ? error.message : String(error);
        this.#logger.warn("high-water-not-written", {
          file: this.#path,
          reason,
          consequence: "the next start may not detect lost commits",
        });
      }
      this.#isFailing = true;
    }
  }

  #set(at: number, commit: number): void {
    const bytes = this.#bytes;
    writeU64(bytes, at, commit);
    for (let i = at; i < at + 8; i++) bytes[i + 8] = ~(bytes[i] as number);
  }

  close(): void {
    this.#mark.close();
  }
}

/** Returns 0 for a missing or torn mark. */
export function decodeHighWater(bytes: Uint8Array | undefined): number {
  return decodeNumber(bytes, 0);
}

function decodeNumber(bytes: Uint8Array | undefined, at: number): number {
  if (bytes === undefined || bytes.length < at + NUMBER_BYTES) return 0;
  for (let i = at; i < at + 8; i++) {
    if ((bytes[i] as number) + (bytes[i + 8] as number) !== 0xff) return 0;
  }
  return readU64(bytes, at);
}
