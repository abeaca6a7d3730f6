/**
 * Makes operations wait while their pages are fetched off the event loop (docs/internals/read-ahead.md). If a fetch
 * fails or hangs, the operation runs anyway. If it is only late, the operation does not get the row.
 */
import { compareBytes } from "../../core/base/bytes.ts";
import { type Key, positionOf } from "../../core/base/key.ts";
import { Semaphore } from "../../core/collections/semaphore.ts";
import type { Clock } from "../../env/clock.ts";
import type { Disk, DiskPages, RowRange, RowUse } from "../../env/disk.ts";
import { within } from "../../env/worker.ts";
import type { FetchWait, ReadAhead, ScanWindow } from "../contract/read-ahead.ts";
import { FetchQueue, type StartFetch } from "./fetch-queue.ts";
import { HungFetches } from "./hung-fetches.ts";

/** More would make all of them late, instead of ending them in order. A list reads many pages side by side. */
const FETCHES_AT_ONCE = { requests: 64, lists: 8, background: 16 };
/** A fetch hangs if it takes as long as this many reads in a row. Background reads also wait longer for a thread. */
const HUNG_AFTER_READS = { row: 64, rangeOrBackground: 1_024 };
/** The rows that background work fetches in one go. In key order, several share a page. */
const WINDOW_ROWS = { lookups: 256, keyOrder: 1_024 };

type PagedDisk = Pick<Disk, "pages" | "sideTableUsage">;

interface RowFetch {
  /** The operations that wait for the row, in order of arrival. */
  readonly waiting: Set<(id: string) => void>;
  /** Null once it has started. */
  start: StartFetch | null;
}

export class RowReadAhead implements ReadAhead {
  /** Operations that did not get all their rows in time. */
  lateOperations = 0;
  readonly #disk: PagedDisk;
  readonly #times: { readonly isOn: boolean };
  readonly #clock: Clock;
  readonly #isCached: (key: Key) => boolean;
  /** By key id. */
  readonly #fetches = new Map<string, RowFetch>();
  readonly #queues: Readonly<Record<FetchWait["queue"] | "lists", FetchQueue>>;
  readonly #hung: HungFetches;
  /** Operations start together at the end of the turn, so that they share messages and a commit. */
  #ready: (() => void)[] = [];
  #isClosed = false;

  constructor(disk: PagedDisk, clock: Clock, isCached: (key: Key) => boolean) {
    this.#disk = disk;
    this.#times = disk.pages?.times ?? { isOn: false };
    this.#clock = clock;
    this.#isCached = isCached;
    this.#hung = new HungFetches(clock, disk.pages ?? { pagesRead: 0, reads: 0, readMs: 0 });
    this.#queues = {
      clients: new FetchQueue(clock, FETCHES_AT_ONCE.requests),
      replicas: new FetchQueue(clock, FETCHES_AT_ONCE.requests),
      lists: new FetchQueue(clock, FETCHES_AT_ONCE.lists),
    };
  }

  get isActive(): boolean {
    return this.#times.isOn || this.#fetches.size > 0;
  }

  /** Fetches that were given up. */
  get hungFetches(): number {
    return this.#hung.total;
  }

  isFetching(key: Key): boolean {
    return this.#fetches.has(key.id);
  }

  isCold(key: Key): boolean {
    return this.isFetching(key) || (this.#mayFetch && !this.#isCached(key));
  }

  before: ReadAhead["before"] = (keys, use, wait, act) => {
    const cold = keys.filter((key) => this.isCold(key));
    if (cold.length === 0) return act(null);
    const missing = new Set(cold.map(({ id }) => id));
    const queue = this.#queues[wait.queue];
    const isAdmitted = queue.admits(wait.maxMs) || cold.every((key) => this.isFetching(key));
    if (wait.maxMs <= 0) return act(missing);
    if (!isAdmitted) {
      this.lateOperations++;
      return act(missing);
    }
    return new Promise((resolve, reject) => {
      const run = (late: ReadonlySet<string> | null): void => {
        timer.cancel();
        try {
          resolve(act(late));
        } catch (error) {
          reject(error);
        }
      };
      const arrive = (id: string): void => {
        if (missing.delete(id) && missing.size === 0) run(null);
      };
      const { maxMs, splitAfterMs = maxMs } = wait;
      const timer = this.#clock.after(Math.min(maxMs, splitAfterMs), () => {
        for (const id of missing) this.#leave(id, arrive, splitAfterMs < maxMs);
        this.lateOperations++;
        run(missing);
      });
      for (const key of cold) {
        const fetch = this.#fetches.get(key.id) ?? this.#newFetch(key, use);
        fetch.waiting.add(arrive);
        // A fetch may be in both queues, so that a client does not wait behind the backlog of replicas.
        if (fetch.start !== null) queue.add(fetch.start);
      }
    });
  };

  rows: ReadAhead["rows"] = async (items, use, keyOf) => {
    for (let at = 0; at < items.length && this.#mayFetch; at += WINDOW_ROWS.lookups) {
      const lookups = new Semaphore(FETCHES_AT_ONCE.background);
      const lookUp = async (key: Key | null): Promise<void> => {
        if (key === null || !this.#mayFetch || (use !== "remove" && this.#isCached(key))) return;
        await this.#hung.watch(this.#readRow(key, use, true), HUNG_AFTER_READS.rangeOrBackground);
      };
      const some = items.slice(at, at + WINDOW_ROWS.lookups);
      await Promise.allSettled(some.map((item) => lookups.take(() => lookUp(keyOf(item)))));
      this.#throwIfClosed();
    }
  };

  async range(range: RowRange, limit: number, waitMaxMs: number): Promise<boolean> {
    if (!this.#mayFetch) return true;
    const { lists } = this.#queues;
    const fetched = Promise.withResolvers<true>();
    const start = async (): Promise<void> => {
      if (this.#mayFetch) await this.#readRange(range, limit, false);
      fetched.resolve(true);
    };
    if (lists.admits(waitMaxMs)) {
      lists.add(start);
      const isFetched = await within(this.#clock, waitMaxMs, fetched.promise);
      lists.delete(start);
      this.#throwIfClosed();
      if (isFetched) return true;
    }
    this.lateOperations++;
    return false;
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
        if (left > 0 || !this.#mayFetch) return;
        left = isKeyOrder ? (rows ?? keyOrder) : Math.min(rows ?? lookups, lookups);
        await this.#readRange(range, left, true);
        this.#throwIfClosed();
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
    for (const id of this.#fetches.keys()) this.#release(id);
    this.#hung.close();
  }

  get #mayFetch(): boolean {
    return this.#times.isOn && !this.#isClosed && !this.#hung.areAllHanging;
  }

  get #pages(): DiskPages {
    return this.#disk.pages as DiskPages;
  }

  #throwIfClosed(): void {
    if (this.#isClosed) throw new Error("Cannot read rows: the store was closed");
  }

  #newFetch(key: Key, use: RowUse): RowFetch {
    const start = async (): Promise<void> => {
      this.#dequeue(fetch);
      // Otherwise a queue would advance only as fetches are given up, and most of its operations would be refused.
      if (!this.#hung.areAllHanging) await this.#fetchRow(key, use);
      if (this.#isClosed) return;
      if (this.#ready.length === 0) this.#clock.endOfTurn(this.#startReady);
      this.#ready.push(() => this.#release(key.id));
    };
    const fetch: RowFetch = { waiting: new Set(), start };
    this.#fetches.set(key.id, fetch);
    return fetch;
  }

  #fetchRow(key: Key, use: RowUse): Promise<void> {
    const row = this.#readRow(key, use, false);
    const hasSideRows = this.#disk.sideTableUsage().size > 0;
    return this.#hung.watch(
      hasSideRows ? Promise.allSettled([row, this.#readRow(key, "side-row", false)]) : row,
      HUNG_AFTER_READS.row,
    );
  }

  #dequeue(fetch: RowFetch): void {
    if (fetch.start === null) return;
    this.#queues.clients.delete(fetch.start);
    this.#queues.replicas.delete(fetch.start);
    fetch.start = null;
  }

  /** Ends an operation's wait for one key. A fetch that has not started is dropped if nothing will need it. */
  #leave(id: string, arrive: (id: string) => void, willReturn: boolean): void {
    const fetch = this.#fetches.get(id) as RowFetch;
    fetch.waiting.delete(arrive);
    if (!willReturn && fetch.waiting.size === 0 && fetch.start !== null) this.#release(id);
  }

  #readRange(range: RowRange, limit: number, isBackground: boolean): Promise<void> {
    const fetching = this.#pages.readRange(range, limit, isBackground);
    return this.#hung.watch(fetching, HUNG_AFTER_READS.rangeOrBackground);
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
    const fetch = this.#fetches.get(id);
    if (fetch === undefined) return;
    this.#fetches.delete(id);
    this.#dequeue(fetch);
    for (const arrive of fetch.waiting) arrive(id);
  }
}
