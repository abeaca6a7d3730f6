/** Implements the quiet rule of reaping: tracks how long each key has been unchanged in the local store. */
import type { Hasher } from "../../core/base/hasher.ts";
import { hashOf, type Key } from "../../core/base/key.ts";
import { QUIET_LIVES, TOUCHED_SLOTS } from "../../core/base/limits.ts";
import { QuietRows, TouchedKeys } from "../../core/records/quiet.ts";
import type { MachineClock } from "../../env/clock.ts";
import type { RecordStore, RowName } from "../../storage/contract/record-store.ts";

export class QuietTracker {
  readonly #clock: MachineClock;
  readonly #store: RecordStore;
  readonly #hasher: Hasher;
  readonly #rows: QuietRows;
  /** Keys whose row was recently deleted, or whose side table rows were written or dropped. */
  readonly #touched: TouchedKeys;
  /** The ids of the keys that the current step is reaping. */
  #reaped: ReadonlySet<string> | null = null;
  /** How often the owner must call `sample`. */
  readonly sampleMs: number;

  /** REQUIRES: no peer or client has changed the store yet. */
  constructor(store: RecordStore, hasher: Hasher, clock: MachineClock, lifeMs: number) {
    const quietMs = QUIET_LIVES * lifeMs;
    this.#clock = clock;
    this.#store = store;
    this.#hasher = hasher;
    this.#rows = new QuietRows(quietMs);
    this.sampleMs = quietMs / 8;
    this.#touched = new TouchedKeys(quietMs, TOUCHED_SLOTS, clock.monotonicMs());
    const touch = (name: RowName): void =>
      this.#touched.touch(this.#hashOf(name), clock.monotonicMs());
    store.observeRows({
      changed: (key, _before, after) => {
        // An existing row's sequence shows when it changed, so only deletions need recording.
        if (after === null && this.#reaped?.has(key.id) !== true) touch(key);
      },
      lost: touch,
    });
    store.observeSideRows(touch);
    this.sample();
  }

  sample(): void {
    // Until a row is durable, a reader of its predecessor may still be waiting for the disk, and send that afterwards.
    this.#rows.sample(this.#clock.monotonicMs(), this.#store.lastDurable());
  }

  /** True if the row with this sequence has not changed for 4 x D, where D is the message lifetime. */
  isQuietRow(sequence: number): boolean {
    return sequence <= this.#rows.quietUpTo(this.#clock.monotonicMs());
  }

  /** True if for 4 x D the key's row was not deleted and none of its side table rows was written or dropped. */
  isQuietKey(name: RowName): boolean {
    return this.#touched.isQuiet(this.#hashOf(name), this.#clock.monotonicMs());
  }

  /**
   * Runs `act`, which deletes these reaped rows, without counting that as a change. The rows were quiet, so
   * only copies of the dead rows themselves can still be in flight. If one arrives, a later walk reaps it again.
   * REQUIRES: each key was judged in this step, so the open commit batch has no write to it that a rollback could undo.
   */
  reaping<T>(rows: readonly { readonly key: Key }[], act: () => T): T {
    this.#reaped = new Set(rows.map(({ key }) => key.id));
    try {
      return act();
    } finally {
      this.#reaped = null;
    }
  }

  /** Hashes the raw bytes, because the key of a damaged row may not be valid UTF-8. */
  #hashOf({ namespace, bytes }: RowName): number {
    return hashOf(this.#hasher, namespace, bytes).lo;
  }
}
