/**
 * Estimates how long a tenant's clients wait during a flood, from the requests that they abandon. A client that gives
 * up closes its connection, and a new one costs both sides more than a refusal would have.
 */

/** This many of the oldest requests in a row must have been abandoned, so one patient client among them prevents it. */
const ABANDONED_IN_A_ROW = 64;
/** A client that leaves earlier has cancelled its request, or spent its time before the node read it. */
const TIMEOUT_MIN_MS = 250;
/** Refused clients do not show how long they would have waited, so the estimate is dropped and learned again. */
const VALID_MS = 2_000;
/** A flood queues this many more requests than start, in every period. A burst beside light load does not. */
const FLOOD_EXCESS = 64;
const PERIOD_MS = 200;

export class ClientTimeout {
  #inARow = 0;
  #longestMs = 0;
  #estimateMs = 0;
  #validUntilMs = Number.NEGATIVE_INFINITY;
  #periodEndMs = Number.NEGATIVE_INFINITY;
  #excess = 0;
  #isFlooded = false;

  /** Infinite while there is no estimate. */
  estimateMs(nowMs: number): number {
    this.#advance(nowMs);
    return nowMs < this.#validUntilMs ? this.#estimateMs : Number.POSITIVE_INFINITY;
  }

  noteQueued(nowMs: number): void {
    this.#advance(nowMs);
    this.#excess++;
  }

  noteStarted(): void {
    this.#excess--;
  }

  /** The client of the oldest request has gone. */
  noteAbandoned(waitedMs: number, nowMs: number): void {
    this.#longestMs = Math.max(this.#longestMs, waitedMs);
    if (++this.#inARow < ABANDONED_IN_A_ROW) return;
    if (this.#isFlooded && this.#longestMs >= TIMEOUT_MIN_MS) {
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

  /** The clients that come next may be patient. */
  endFlood(): void {
    this.#isFlooded = false;
    this.#excess = 0;
    this.#validUntilMs = Number.NEGATIVE_INFINITY;
  }

  #advance(nowMs: number): void {
    if (nowMs < this.#periodEndMs) return;
    this.#periodEndMs = nowMs + PERIOD_MS;
    if (this.#excess < FLOOD_EXCESS) this.endFlood();
    else this.#isFlooded = true;
    this.#excess = 0;
  }
}
