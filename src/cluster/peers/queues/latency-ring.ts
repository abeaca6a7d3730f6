const SAMPLES = 256;
/** Sorting costs some microseconds, so it is done on demand and at most once per this many samples. */
const SAMPLES_PER_SORT = 32;

/** Percentiles (nearest rank) of the newest 256 samples, up to 31 samples late. */
export class LatencyRing {
  readonly #samples = new Float64Array(SAMPLES);
  #added = 0;
  #sortedAt = 0;
  #sorted = new Float64Array(0);

  add(milliseconds: number): void {
    this.#samples[this.#added % SAMPLES] = milliseconds;
    this.#added++;
  }

  /** `percent`: above 0, 100 at most. 0 before the first sample. */
  percentile(percent: number): number {
    const unsorted = this.#added - this.#sortedAt;
    if (unsorted >= (this.#added <= SAMPLES_PER_SORT ? 1 : SAMPLES_PER_SORT)) {
      this.#sorted = this.#samples.slice(0, Math.min(this.#added, SAMPLES)).sort();
      this.#sortedAt = this.#added;
    }
    return this.#sorted[Math.ceil((this.#sorted.length * percent) / 100) - 1] ?? 0;
  }
}
