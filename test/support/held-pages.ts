import { utf8Decode } from "../../src/core/base/bytes.ts";
import type { Clock } from "../../src/env/clock.ts";
import type { DiskPages, PositionCursor, RowRange, RowUse } from "../../src/env/disk.ts";
import { RowReadAhead } from "../../src/storage/read-ahead/row-read-ahead.ts";

/** The real read-ahead, over fetches that the test ends. Keys that begin with "cached" are in the record cache. */
export class HeldPages implements DiskPages {
  readonly times = { isOn: true, waitMs: 0 };
  readonly pagesRead = 0;
  readonly readMs = 0;
  readonly readAhead: RowReadAhead;
  /** Such as "write k", "key order" and "ring order". */
  readonly asked: string[] = [];
  isHolding = true;
  readonly #held: PromiseWithResolvers<void>[] = [];

  constructor(clock: Clock) {
    const disk = { pages: this, sideTableUsage: () => new Map() };
    this.readAhead = new RowReadAhead(disk, clock, ({ text }) => text.startsWith("cached"));
  }

  readRow({ keyBytes }: PositionCursor, use: RowUse): Promise<void> {
    return this.#fetch(`${use} ${utf8Decode(keyBytes)}`);
  }

  readRange(range: RowRange): Promise<void> {
    return this.#fetch("namespace" in range ? "key order" : "ring order");
  }

  /** Ends the held fetches, newest first. Later ones succeed at once. */
  release(error?: Error): void {
    this.isHolding = false;
    for (const { resolve, reject } of this.#held.splice(0).reverse()) {
      if (error === undefined) resolve();
      else reject(error);
    }
  }

  #fetch(what: string): Promise<void> {
    this.asked.push(what);
    if (!this.isHolding) return Promise.resolve();
    const fetch = Promise.withResolvers<void>();
    this.#held.push(fetch);
    return fetch.promise;
  }
}
