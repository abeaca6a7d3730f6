/** What a disk holds of a real file, given which of its writes were synced. The real file stands for the page cache. */
import { existsSync, readFileSync } from "node:fs";

export const BLOCK_BYTES = 4_096;

/** One version of one block. A power cut keeps or loses each on its own. */
export interface BlockWrite {
  readonly at: number;
  readonly bytes: Buffer;
}

export class CachedFile {
  /** As last observed. */
  cached: Buffer = Buffer.alloc(0);
  /** Oldest first. */
  unsynced: readonly BlockWrite[] = [];
  #durable: Buffer = Buffer.alloc(0);
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  read(): Buffer {
    return existsSync(this.#path) ? readFileSync(this.#path) : Buffer.alloc(0);
  }

  /**
   * Notes the blocks that have changed, and returns whether there are any. `isRewritten` names those that were written
   * even if they read the same.
   */
  observe(content = this.read(), isRewritten?: (block: number) => boolean): boolean {
    const writes: BlockWrite[] = [];
    for (let at = 0; at < content.length; at += BLOCK_BYTES) {
      const bytes = content.subarray(at, at + BLOCK_BYTES);
      const isSame = bytes.equals(this.cached.subarray(at, at + BLOCK_BYTES));
      if (!isSame || isRewritten?.(at / BLOCK_BYTES) === true) writes.push({ at, bytes });
    }
    this.cached = content;
    this.unsynced = [...this.unsynced, ...writes];
    return writes.length > 0;
  }

  /** Ends an fsync. It covers the writes that were `unsynced` when it began. */
  synced(covered = this.unsynced): void {
    this.#durable = this.afterPowerCut(new Set(covered));
    this.dropped(covered);
  }

  /** Ends an fsync that fails. As on Linux, its blocks stay readable, and no later fsync writes them. */
  dropped(covered = this.unsynced): void {
    this.unsynced = this.unsynced.filter((write) => !covered.includes(write));
  }

  /** A lost block before a surviving one reads as it did before, or as zeros. */
  afterPowerCut(surviving: ReadonlySet<BlockWrite>): Buffer {
    const writes = this.unsynced.filter((write) => surviving.has(write));
    const ends = writes.map(({ at, bytes }) => at + bytes.length);
    const content = Buffer.alloc(Math.max(this.#durable.length, ...ends));
    this.#durable.copy(content);
    for (const { at, bytes } of writes) bytes.copy(content, at);
    return content;
  }
}
