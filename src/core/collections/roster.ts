/** The position of an item that is on no roster. */
export const NO_POSITION = -1;

/** Can be on one roster at a time. */
export interface Listed {
  /** Initially NO_POSITION. Only a roster changes it. */
  position: number;
}

/**
 * An unordered set for short-lived items, such as requests in flight. A long-lived Set would retain removed items: V8
 * reallocates its table every few changes, and an old table keeps its entries alive until the next full garbage
 * collection (docs/development/profiling.md#garbage-collection).
 */
export class Roster<Item extends Listed> {
  readonly #items: Item[] = [];

  /** A live view: `add` and `delete` change it. */
  get items(): readonly Item[] {
    return this.#items;
  }

  get size(): number {
    return this.#items.length;
  }

  has(item: Item): boolean {
    return item.position !== NO_POSITION;
  }

  add(item: Item): void {
    if (item.position === NO_POSITION) item.position = this.#items.push(item) - 1;
  }

  delete(item: Item): void {
    if (item.position === NO_POSITION) return;
    const last = this.#items.pop() as Item;
    if (last !== item) {
      this.#items[item.position] = last;
      last.position = item.position;
    }
    item.position = NO_POSITION;
  }
}
