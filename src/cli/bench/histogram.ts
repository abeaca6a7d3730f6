/** Counts latencies in bounded memory. Each is rounded up to three significant digits, so by 1 % at most. */

export interface Bin {
  /** It counts the latencies above the previous bin's bound, up to and including this one. */
  readonly upToMs: number;
  readonly count: number;
}

/** The bounds of the bins within each power of ten. */
const BIN_STEPS = [10, 15, 20, 30, 50, 70];

export class Histogram {
  /** By rounded latency in microseconds. */
  readonly #counts = new Map<number, number>();
  #count = 0;
  #sumMs = 0;

  get count(): number {
    return this.#count;
  }

  /** REQUIRES: it is not empty. */
  get meanMs(): number {
    return Math.round((this.#sumMs / this.#count) * 1000) / 1000;
  }

  add(latencyMs: number): void {
    const exactUs = Math.ceil(latencyMs * 1000);
    let unitUs = 1;
    while (exactUs > 1000 * unitUs) unitUs *= 10;
    const us = Math.ceil(exactUs / unitUs) * unitUs;
    this.#counts.set(us, (this.#counts.get(us) ?? 0) + 1);
    this.#count++;
    this.#sumMs += latencyMs;
  }

  /** The lowest latency that so many thousandths of all do not exceed. REQUIRES: it is not empty. */
  quantileMs(permille: number): number {
    let left = Math.ceil((this.#count * permille) / 1000);
    for (const [us, count] of this.#sorted()) {
      left -= count;
      if (left <= 0) return us / 1000;
    }
    throw new RangeError("An empty histogram has no quantiles");
  }

  /** From the first bin that has a latency to the last, with the empty ones between. */
  bins(): Bin[] {
    const bins: Bin[] = [];
    let index = 0;
    let count = 0;
    for (const [us, more] of this.#sorted()) {
      for (; us > boundUs(index); index++) {
        if (count > 0 || bins.length > 0) bins.push({ upToMs: boundUs(index) / 1000, count });
        count = 0;
      }
      count += more;
    }
    return count === 0 ? [] : [...bins, { upToMs: boundUs(index) / 1000, count }];
  }

  #sorted(): (readonly [number, number])[] {
    return [...this.#counts].sort(([a], [b]) => a - b);
  }
}

function boundUs(index: number): number {
  return (BIN_STEPS[index % BIN_STEPS.length] ?? 0) * 10 ** Math.floor(index / BIN_STEPS.length);
}
