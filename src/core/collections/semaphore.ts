interface Waiting {
  readonly rank: number;
  readonly enter: () => void;
}

/** Waiters of this rank go last, except that they get one in LAST_RANK_TURN permits, so they cannot starve. */
export const LAST_RANK = Number.POSITIVE_INFINITY;
const LAST_RANK_TURN = 5;

/** Limits concurrency. Waiters run in ascending order of rank, and first in, first out within a rank. */
export class Semaphore {
  #free: number;
  #turns = 0;
  readonly #waiting: Waiting[] = [];

  constructor(atOnce: number) {
    this.#free = atOnce;
  }

  async take<T>(act: () => Promise<T>, rank = 0): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((enter) => this.#wait({ rank, enter }));
    try {
      return await act();
    } finally {
      this.#next();
    }
  }

  #wait(one: Waiting): void {
    const before = this.#waiting.findLastIndex(({ rank }) => rank <= one.rank);
    this.#waiting.splice(before + 1, 0, one);
  }

  /** Hands the permit directly to the next waiter, so that a newcomer cannot jump the queue. */
  #next(): void {
    const isForLast = ++this.#turns % LAST_RANK_TURN === 0;
    const at = isForLast ? this.#waiting.findIndex(({ rank }) => rank === LAST_RANK) : 0;
    const [next] = this.#waiting.splice(Math.max(0, at), 1);
    if (next === undefined) this.#free++;
    else next.enter();
  }
}
