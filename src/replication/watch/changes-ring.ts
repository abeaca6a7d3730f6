/** The keys of a node's most recent writes, so that a watcher who keeps up costs no scan. */
import { isInSpans, type SortKey, type Span } from "./changes-spans.ts";

export class ChangesRing {
  readonly #capacity: number;
  readonly #keys: SortKey[] = [];
  readonly #sequences: number[] = [];
  /** The number of writes noted so far. */
  #count = 0;
  /** The ring has every write above this sequence. */
  #from: number;

  constructor(capacity: number, sequence: number) {
    this.#capacity = capacity;
    this.#from = sequence;
  }

  /** REQUIRES: sequences rise. */
  add(key: SortKey, sequence: number): void {
    const at = this.#count++ % this.#capacity;
    this.#from = this.#sequences[at] ?? this.#from;
    this.#keys[at] = key;
    this.#sequences[at] = sequence;
  }

  reaches(after: number): boolean {
    return this.#from <= after;
  }

  /** The first `limit` keys in the spans that were written above `after`, in order. */
  keysAfter(after: number, spans: readonly Span[], limit: number): SortKey[] {
    let found = new Set<SortKey>();
    let bound: SortKey | undefined;
    for (let n = this.#count - 1; n >= this.#count - this.#keys.length; n--) {
      const at = n % this.#capacity;
      if ((this.#sequences[at] as number) <= after) break;
      const key = this.#keys[at] as SortKey;
      if ((bound !== undefined && key >= bound) || !isInSpans(spans, key)) continue;
      // Sorting a full ring at once would stall the node.
      if (found.add(key).size < 2 * limit) continue;
      const first = [...found].sort().slice(0, limit);
      found = new Set(first);
      bound = first.at(-1);
    }
    return [...found].sort().slice(0, limit);
  }
}
