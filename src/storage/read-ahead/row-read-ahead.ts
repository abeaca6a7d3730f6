/**
 * Makes operations wait while their pages are fetched off the event loop (docs/internals/read-ahead.md). A fetch is
 * only a hint: if it fails or takes too long, the operation runs anyway.
 */
import { compareBytes } from "../../core/base/bytes.ts";
import { type Key, positionOf } from "../../core/base/key.ts";
import { READ_AHEAD_KEYS_MAX, READ_AHEAD_WAIT_MAX_MS } from "../../core/base/limits.ts";
import { Semaphore } from "../../core/collections/semaphore.ts";
import type { Clock } from "../../env/clock.ts";
import type { Disk, DiskPages, RowRange, RowUse } from "../../env/disk.ts";
import { within } from "../../env/worker.ts";
import type { ReadAhead, ScanWindow } from "../contract/read-ahead.ts";

/** More would make all of them late, instead of ending them in order. */
const LOOKUPS_AT_ONCE = { requests: 64, background: 16 };
/** The rows that background work fetches in one go. In key order, several share a page. */
const WINDOW_ROWS = { lookups: 256, keyOrder: 1_024 };

type PagedDisk = Pick<Disk, "pages" | "sideTableUsage">;

export class RowReadAhead implements ReadAhead {
  readonly #disk: PagedDisk;
  readonly #times: { readonly isOn: boolean };
  readonly #clock: Clock;
  readonly #isCached: (key: Key) => boolean;
  /** By key id, the operations that wait for its row, in order of arrival. */
  readonly #waiting = new Map<string, (() => void)[]>();
  readonly #lookups = new Semaphore(LOOKUPS_AT_ONCE.requests);
  /** Fetches that have not ended, although their operations may have. */
  #fetches = 0;
  #lateScans = 0;
  /** Operations start together at the end of the turn, so that they share messages and a commit. */
  #ready: (() => void)[] = [];
  #isClosed = false;

  constructor(disk: PagedDisk, clock: Clock, isCached: (key: Key) => boolean) {
    this.#disk = disk;
    this.#times = disk.pages?.times ?? { isOn: false };
    this.#clock = clock;
    this.#isCached = isCached;
  }

  get isActive(): boolean {
    return this.#times.isOn || this.#waiting.size > 0;
  }

  isFetching(key: Key): boolean {
    return this.#waiting.has(key.id);
  }

  isCold(key: Key): boolean {
    return this.isFetching(key) || (this.#mayFetch && !this.#isCached(key));
  }

  before: ReadAhead["before"] = (keys, use, waitMaxMs, act, skipsLate = false) => {
    const cold = keys.filter((key) => this.isCold(key));
    if (cold.length === 0) return act();
    return new Promise((resolve, reject) => {
      let left = cold.length;
      const arrive = (): void => {
        if (--left !== 0) return;
        timer.cancel();
        try {
          resolve(act());
        } catch (error) {
          reject(error);
        }
      };
      const timer = this.#clock.after(Math.min(waitMaxMs, READ_AHEAD_WAIT_MAX_MS), () => {
        // The other operations of these keys run too, which keeps their order.
        if (!skipsLate) for (const key of cold) this.#release(key.id);
        if (left === 0) return;
        left = 1;
        arrive();
      });
      for (const key of cold) (this.#waiting.get(key.id) ?? this.#fetch(key, use)).push(arrive);
    });
  };

  rows: ReadAhead["rows"] = async (items, use, keyOf) => {
    for (let at = 0; at < items.length && this.#mayScan; at += WINDOW_ROWS.lookups) {
      const lookups = new Semaphore(LOOKUPS_AT_ONCE.background);
      const lookUp = async (key: Key | null): Promise<void> => {
        if (key === null || !this.#times.isOn || (use !== "remove" && this.#isCached(key))) return;
        await this.#readRow(key, use, true);
      };
      const some = items.slice(at, at + WINDOW_ROWS.lookups);
      const all = Promise.allSettled(some.map((item) => lookups.take(() => lookUp(keyOf(item)))));
      if (!(await this.#waitFor(all, some.length))) return;
    }
  };

  async range(range: RowRange, limit: number, waitMaxMs: number): Promise<void> {
    if (this.#mayScan)
      await this.#waitFor(this.#pages.readRange(range, limit, false), 1, waitMaxMs);
  }

  window(): ScanWindow {
    const { keyOrder, lookups } = WINDOW_ROWS;
    let left = 0;
    let namespace = 0;
    return {
      fill: async (range, rows) => {
        const isKeyOrder = "namespace" in range;
        if (isKeyOrder && range.namespace !== namespace) {
          namespace = range.namespace;
          left = 0;
        }
        if (left > 0 || !this.#mayScan) return;
        left = isKeyOrder ? (rows ?? keyOrder) : Math.min(rows ?? lookups, lookups);
        await this.#waitFor(this.#pages.readRange(range, left, true), lookups);
      },
      take: (rows) => {
        if (left === 0) return rows;
        const taken = Math.min(rows, left);
        left -= taken;
        return taken;
      },
    };
  }

  overlapping: ReadAhead["overlapping"] = (namespace, end, rows) => {
    let fetchedFrom: Uint8Array | null = null;
    return async (start, seen) => {
      if (seen === null || (fetchedFrom !== null && compareBytes(start, fetchedFrom) <= 0)) return;
      fetchedFrom = seen;
      await this.window().fill({ namespace, start: seen, end, reverse: false }, rows + 1);
    };
  };

  /** Runs the waiting operations, while the store still takes them. */
  close(): void {
    this.#isClosed = true;
    for (const id of this.#waiting.keys()) this.#release(id);
  }

  get #mayFetch(): boolean {
    return this.#times.isOn && this.#fetches < READ_AHEAD_KEYS_MAX && !this.#isClosed;
  }

  /** A long scan would wait for each of its windows, and time out. So none waits while a late fetch has not ended. */
  get #mayScan(): boolean {
    return this.#mayFetch && this.#lateScans === 0;
  }

  get #pages(): DiskPages {
    return this.#disk.pages as DiskPages;
  }

  /** False if the fetches are late. */
  async #waitFor(fetching: Promise<unknown>, fetches: number, maxMs = Infinity): Promise<boolean> {
    this.#fetches += fetches;
    const ended = Promise.allSettled([fetching]).then(() => {
      this.#fetches -= fetches;
      return true;
    });
    const hasEnded = await within(this.#clock, Math.min(maxMs, READ_AHEAD_WAIT_MAX_MS), ended);
    if (this.#isClosed) throw new Error("Cannot read rows: the store was closed");
    if (hasEnded) return true;
    this.#lateScans++;
    void ended.then(() => this.#lateScans--);
    return false;
  }

  /** Returns the key's new queue. */
  #fetch(key: Key, use: RowUse): (() => void)[] {
    const queue: (() => void)[] = [];
    this.#waiting.set(key.id, queue);
    this.#fetches++;
    const ended = (): void => {
      this.#fetches--;
      if (this.#ready.length === 0) this.#clock.endOfTurn(this.#startReady);
      this.#ready.push(() => this.#waiting.get(key.id) === queue && this.#release(key.id));
    };
    const lookUp = (): Promise<unknown> => {
      // Its operations have given up waiting, and read the row themselves.
      if (this.#waiting.get(key.id) !== queue) return Promise.resolve();
      const row = this.#readRow(key, use, false);
      if (this.#disk.sideTableUsage().size === 0) return row;
      return Promise.allSettled([row, this.#readRow(key, "side-row", false)]);
    };
    this.#lookups.take(lookUp).then(ended, ended);
    return queue;
  }

  #readRow({ hash, namespace, bytes }: Key, use: RowUse, isBackground: boolean): Promise<void> {
    const row = { position: positionOf(hash), namespace, keyBytes: bytes };
    return this.#pages.readRow(row, use, isBackground);
  }

  readonly #startReady = (): void => {
    const ready = this.#ready;
    this.#ready = [];
    for (const start of ready) start();
  };

  #release(id: string): void {
    const queue = this.#waiting.get(id) ?? [];
    this.#waiting.delete(id);
    for (const arrive of queue) arrive();
  }
}
