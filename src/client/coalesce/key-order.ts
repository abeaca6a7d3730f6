/** Orders the calls of one tick for each key. Only reads that follow one another run concurrently. */

interface Pending {
  /** Settles when the last write, and all that came before it, has ended. */
  write: Promise<unknown> | undefined;
  /** The reads since then. */
  reads: Promise<unknown>[];
}

export class KeyOrder {
  readonly #pending = new Map<string, Pending>();

  /**
   * Calls `start` at once, which must wait for `turn`. That is undefined if nothing is ahead, and never rejects.
   * `inFlight` returns the request that may still execute a write after it has failed.
   */
  add<T>(
    keys: readonly string[],
    isRead: boolean,
    start: (turn: Promise<unknown> | undefined) => Promise<T>,
    inFlight: () => Promise<unknown> | undefined,
  ): Promise<T> {
    const all = keys.map((key) => this.#pendingOf(key));
    const ahead: Promise<unknown>[] = [];
    for (const { write, reads } of all) {
      if (write !== undefined) ahead.push(write);
      if (!isRead) for (const read of reads) ahead.push(read);
    }
    const turn = ahead.length === 0 ? undefined : Promise.allSettled(ahead);
    const result = start(turn);
    // A write that gives up must not let the next call overtake its own request, or the calls ahead of it.
    const ended = isRead ? result : result.catch(() => Promise.all([turn, inFlight()]));
    for (const pending of all) {
      if (isRead) pending.reads.push(ended);
      else Object.assign(pending, { write: ended, reads: [] });
    }
    return result;
  }

  #pendingOf(key: string): Pending {
    return this.#pending.getOrInsertComputed(key, () => ({ write: undefined, reads: [] }));
  }
}
