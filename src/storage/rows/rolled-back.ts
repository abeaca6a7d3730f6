/** Older ranges are forgotten: a request's few seconds cannot span this many rollbacks with commits between them. */
const RANGES_MAX = 1024;

/** A range of sequences that were assigned and then rolled back. */
interface Range {
  readonly first: number;
  last: number;
}

/** Remembers the sequences that must never be reported as durable, even though later ones are. */
export class RolledBack {
  readonly #ranges: Range[] = [];

  /** The highest sequence that was ever rolled back, or 0. */
  get newest(): number {
    return this.#ranges.at(-1)?.last ?? 0;
  }

  /** REQUIRES: `first` is above all earlier ranges. Adjacent ranges merge, so a lasting full disk costs one entry. */
  add(first: number, last: number): void {
    const newest = this.#ranges.at(-1);
    if (newest !== undefined && newest.last + 1 === first) newest.last = last;
    else this.#ranges.push({ first, last });
    if (this.#ranges.length > RANGES_MAX) this.#ranges.shift();
  }

  has(sequence: number): boolean {
    for (let i = this.#ranges.length - 1; i >= 0; i--) {
      const range = this.#ranges[i] as Range;
      if (sequence > range.last) return false;
      if (sequence >= range.first) return true;
    }
    return false;
  }
}
