/**
 * Finds the frequent names of a stream in bounded memory (Misra and Gries, "Finding Repeated Elements", 1982). A count
 * is never too high, and too low by at most the stream's length divided by `namesMax`.
 */
export class Frequent {
  readonly counts = new Map<string, number>();
  readonly #namesMax: number;

  constructor(namesMax: number) {
    this.#namesMax = namesMax;
  }

  add(name: string): void {
    const { counts } = this;
    const count = counts.get(name);
    if (count !== undefined || counts.size < this.#namesMax) {
      counts.set(name, (count ?? 0) + 1);
      return;
    }
    for (const [other, left] of counts) {
      if (left === 1) counts.delete(other);
      else counts.set(other, left - 1);
    }
  }
}
