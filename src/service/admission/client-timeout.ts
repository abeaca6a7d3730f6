/**
 * Estimates how long a tenant's clients wait, from the requests that they abandon. A client that gives up closes its
 * connection, and a new one costs both sides more than a refusal would have.
 */

/** Hedges and single aborts are no timeout, so this many of the oldest requests in a row must have been abandoned. */
const ABANDONED_IN_A_ROW = 64;
/** A client that leaves earlier has cancelled its request, or spent its time before the node read it. */
const TIMEOUT_MIN_MS = 250;
/** Refused clients do not show how long they would have waited, so the estimate is dropped and learned again. */
const VALID_MS = 2_000;

export class ClientTimeout {
  #inARow = 0;
  #longestMs = 0;
  #estimateMs = 0;
  #validUntilMs = Number.NEGATIVE_INFINITY;

  /** Infinite while there is no estimate. */
  estimateMs(nowMs: number): number {
    return nowMs < this.#validUntilMs ? this.#estimateMs : Number.POSITIVE_INFINITY;
  }

  /** The client of the oldest request has gone. */
  noteAbandoned(waitedMs: number, nowMs: number): void {
    this.#longestMs = Math.max(this.#longestMs, waitedMs);
    if (++this.#inARow < ABANDONED_IN_A_ROW) return;
    if (this.#longestMs >= TIMEOUT_MIN_MS) {
      this.#estimateMs = this.#longestMs;
      this.#validUntilMs = nowMs + VALID_MS;
    }
    this.noteAnswered();
  }

  /** The oldest request was started or refused while its client still waited. */
  noteAnswered(): void {
    this.#inARow = 0;
    this.#longestMs = 0;
  }
}
