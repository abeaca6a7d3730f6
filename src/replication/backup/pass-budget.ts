/**
 * Ends a backup's pass that chases appends which it cannot skip (new-rows.ts), such as atomic keys. The backup then
 * starts over in ring order, in which new keys land behind the cursor as often as ahead.
 */
import { PASS_ROWS_FACTOR, PASS_ROWS_SLACK } from "../../core/base/limits.ts";
import { compareKeys, type KeyName } from "./backup-messages.ts";

export class PassBudget {
  /** What this node stored when the pass began, or when it last received shards. */
  #storedRows = 0;
  #moved: number | undefined;
  /** The rows of this node that the backup's cursor has passed. */
  #carriedRows = 0;
  #lastSent: readonly KeyName[] = [];

  get isSpent(): boolean {
    return this.#carriedRows > PASS_ROWS_FACTOR * this.#storedRows + PASS_ROWS_SLACK;
  }

  /** Rows that a rebalance or a rebuild brings are no appends. `moved` is that of the layout. */
  noteTable(storedRows: number, moved: number, isRebuilding: boolean): void {
    if (moved !== this.#moved || isRebuilding)
      this.#storedRows = Math.max(this.#storedRows, storedRows);
    this.#moved = moved;
  }

  /** Rows are charged once the next cursor shows that the backup has kept them, so a repeated page is free. */
  noteResponse(after: KeyName, rows: readonly KeyName[]): void {
    this.#carriedRows += this.#lastSent.filter((key) => compareKeys(key, after) <= 0).length;
    this.#lastSent = rows.map(({ namespace, keyBytes }) => ({ namespace, keyBytes }));
  }
}
