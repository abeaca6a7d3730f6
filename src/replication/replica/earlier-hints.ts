/**
 * Finds out when the owners have all hints that this node took before the last step of a rebalance. A relabelling waits
 * for that. Under steady load the hint tables may never be empty, so it is enough that handoff has made one pass over
 * each table, begun after that step, in which the custody of every hint ended.
 */
import type { RecordStore } from "../../storage/contract/record-store.ts";
import { hintTarget } from "./hint-rows.ts";

export class EarlierHints {
  readonly #store: Pick<RecordStore, "sideTableUsage">;
  /** The step in question, as in `ActiveLayout.moved`. */
  #moved = 0;
  /** The hint tables that may still hold the only copies of a write from before that step. */
  #pending = new Set<string>();

  constructor(store: Pick<RecordStore, "sideTableUsage">) {
    this.#store = store;
  }

  /** Enough owners have every hint of the table that was there when this node adopted the step `moved`. */
  noteDelivered(sideTable: string, moved: number): void {
    this.#advanceTo(moved);
    this.#pending.delete(sideTable);
  }

  /** REQUIRES: this node has adopted the step `moved`. */
  areDelivered(moved: number): boolean {
    this.#advanceTo(moved);
    const tables = this.#store.sideTableUsage();
    for (const name of this.#pending) if (!tables.has(name)) this.#pending.delete(name);
    return this.#pending.size === 0;
  }

  #advanceTo(moved: number): void {
    if (moved === this.#moved) return;
    this.#moved = moved;
    const names = [...this.#store.sideTableUsage().keys()];
    this.#pending = new Set(names.filter((name) => hintTarget(name) !== null));
  }
}
