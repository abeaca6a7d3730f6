interface Waiting {
  readonly rank: number;
  readonly enter: () => void;
}

/** Limits concurrency. Waiters run in ascending order of rank, and first in, first out within a rank. */
export class Semaphore {
  #free: number;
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
    const next = this.#waiting.shift();
    if (next === undefined) this.#free++;
    else next.enter();
  }
}
