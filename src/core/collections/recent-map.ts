/**
 * A map that remembers at least the last `entriesMax / 2` keys that were set, and at most `entriesMax`. It drops the
 * older half at once, because finding the oldest entry of a Map takes linear time after many deletes.
 */
export class RecentMap<Value> {
  readonly #halfMax: number;
  #newer = new Map<string, Value>();
  #older = new Map<string, Value>();

  constructor(entriesMax: number) {
    this.#halfMax = entriesMax / 2;
  }

  get(key: string): Value | undefined {
    return this.#newer.get(key) ?? this.#older.get(key);
  }

  set(key: string, value: Value): void {
    this.#newer.set(key, value);
    if (this.#newer.size < this.#halfMax) return;
    this.#older = this.#newer;
    this.#newer = new Map();
  }

  delete(key: string): void {
    this.#newer.delete(key);
    this.#older.delete(key);
  }
}
