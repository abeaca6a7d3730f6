/**
 * A map that keeps exactly the last `entriesMax` keys that were added. Setting a present key does not renew it. A cache
 * whose keys are set again and again is better served by RecentMap.
 */
export class BoundedMap<Key, Value> {
  readonly #entriesMax: number;
  readonly #entries = new Map<Key, Value>();
  /** Kept between evictions, because a new iterator would first step over all entries that were deleted. */
  #oldest: Iterator<Key, undefined> | null = null;

  constructor(entriesMax: number) {
    this.#entriesMax = entriesMax;
  }

  has(key: Key): boolean {
    return this.#entries.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  set(key: Key, value: Value): void {
    if (this.#entries.set(key, value).size <= this.#entriesMax) return;
    this.#oldest ??= this.#entries.keys();
    this.#entries.delete(this.#oldest.next().value as Key);
  }

  delete(key: Key): void {
    // An iterator that stands still keeps alive every hash table that the map has since replaced.
    if (this.#entries.delete(key)) this.#oldest = null;
  }
}
