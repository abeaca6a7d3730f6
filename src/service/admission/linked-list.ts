/** An item carries its own links, so it is in one list at most. */
export interface Linked<Item> {
  older: Item | null;
  newer: Item | null;
}

/** Items in the order of their arrival. Adding and removing take constant time, and allocate nothing. */
export class LinkedList<Item extends Linked<Item>> {
  oldest: Item | null = null;
  newest: Item | null = null;

  add(item: Item): void {
    item.older = this.newest;
    if (this.newest === null) this.oldest = item;
    else this.newest.newer = item;
    this.newest = item;
  }

  /** REQUIRES: the item is in this list. */
  remove(item: Item): void {
    const { older, newer } = item;
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.newest = older;
    else newer.older = older;
    item.older = null;
    item.newer = null;
  }
}
