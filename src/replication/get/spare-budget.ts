import { SPARE_READS_AT_ONCE, SPARE_READS_ONE_IN } from "../../core/base/limits.ts";

/**
 * A token bucket for reads of spare owners. When all peers are slow at once, more reads would only slow them further.
 */
export class SpareBudget {
  /** In gets. */
  #earned = SPARE_READS_AT_ONCE * SPARE_READS_ONE_IN;

  /** Called by every get. */
  earn(): void {
    if (this.#earned < SPARE_READS_AT_ONCE * SPARE_READS_ONE_IN) this.#earned++;
  }

  /** False when no spare owner may be asked now. */
  spend(): boolean {
    if (this.#earned < SPARE_READS_ONE_IN) return false;
    this.#earned -= SPARE_READS_ONE_IN;
    return true;
  }
}
