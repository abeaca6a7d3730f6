/** When a watcher must next ask for expired rows, which no write announces (rule 14 of docs/internals/watch.md). */
import type { ExpiryInterval } from "./changes-message.ts";
import type { KeyState } from "./key-state.ts";

const NONE = Number.POSITIVE_INFINITY;

export class Expiries {
  /** The first expiry that the reader has not been told, in ms since 1970; Infinity for none. */
  dueMs: number;
  /** False if the reader judges expiry itself. It cannot know which sibling shows once another has expired. */
  readonly #tellsAll: boolean;
  /** The last expiry that the reader needs. */
  #lastMs: number;
  /** The first expiry among the states delivered since the running interval began. */
  #loweredMs = NONE;

  constructor(tellsAll: boolean, dueMs: number) {
    this.#tellsAll = tellsAll;
    this.dueMs = dueMs;
    this.#lastMs = tellsAll || dueMs !== NONE ? NONE : 0;
  }

  /** Call for each state that is told. True if it brings the next expiry forward. */
  note({ shown, nextExpiryMs, spansWindows }: KeyState): boolean {
    const isPartial = (shown?.siblings ?? 0) > 1 || spansWindows === true;
    if (nextExpiryMs === NONE || (!this.#tellsAll && !isPartial)) return false;
    this.#lastMs = Math.max(this.#lastMs, nextExpiryMs);
    this.#loweredMs = Math.min(this.#loweredMs, nextExpiryMs);
    if (nextExpiryMs >= this.dueMs) return false;
    this.dueMs = nextExpiryMs;
    return true;
  }

  beginInterval(nowMs: number): ExpiryInterval {
    this.#loweredMs = NONE;
    return { fromMs: this.dueMs, toMs: nowMs };
  }

  /** A majority of every shard has listed the interval, and knows of no expiry between it and `nextMs`. */
  endInterval(nextMs: number): void {
    this.dueMs = Math.min(this.#loweredMs, nextMs > this.#lastMs ? NONE : nextMs);
  }
}
