/** Counts the entries that a session may have by now. Beyond its limit it evicts keys, and promises nothing for them. */
import { SESSION_ENTRIES_MAX } from "../../src/core/base/limits.ts";

export class SessionSize {
  readonly #keys = new Set<string>();
  #extraEntries = 0;

  get mayHaveEvicted(): boolean {
    return this.#keys.size + this.#extraEntries > SESSION_ENTRIES_MAX;
  }

  /** A get and then a write. The write takes an entry of its own unless it has replaced all that the session saw. */
  add(key: string, hasReplacedAll: boolean): void {
    this.#keys.add(key);
    if (!hasReplacedAll) this.#extraEntries++;
  }
}
