import { utf8Decode } from "../../src/core/base/bytes.ts";
import type { Clock } from "../../src/env/clock.ts";
import type { DiskPages, PositionCursor, RowRange, RowUse } from "../../src/env/disk.ts";
import { sleep } from "../../src/env/worker.ts";
import { RowReadAhead } from "../../src/storage/read-ahead/row-read-ahead.ts";

/** The real read-ahead, over fetches that the test ends. Keys that begin with "cached" are in the record cache. */
export class HeldPages implements DiskPages {
  readonly times = { isOn: true, waitMs: 0 };
  pagesRead = 0;
  reads = 0;
  readMs = 0;
  readonly readAhead: RowReadAhead;
  /** Such as "write k", "key order" and "ring order". */
  readonly asked: string[] = [];
  isHolding = true;
  /** How long a fetch takes that is not held. */
  fetchMs = 0;
  readonly #clock: Clock;
  readonly #held: PromiseWithResolvers<void>[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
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

  /** From now on another page arrives every `everyMs`, after `tookMs`. So the disk works, whatever is held. */
  keepReading(everyMs: number, tookMs: number): void {
    this.#clock.after(everyMs, () => {
      this.pagesRead++;
      this.reads++;
      this.readMs += tookMs;
      this.keepReading(everyMs, tookMs);
    });
  }

  #fetch(what: string): Promise<void> {
    this.asked.push(what);
    if (!this.isHolding)
      return this.fetchMs === 0 ? Promise.resolve() : sleep(this.#clock, this.fetchMs);
    const fetch = Promise.withResolvers<void>();
    this.#held.push(fetch);
    return fetch.promise;
  }
}
