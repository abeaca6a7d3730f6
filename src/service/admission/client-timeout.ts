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
/** A flood brings this many more requests than start, in every period. A burst beside light load does not. */
const FLOOD_EXCESS = 64;
const PERIOD_MS = 200;
/** A flood this long is sustained. It outlasts one quiet period, in which a busy node may have read no socket. */
const SUSTAINED_PERIODS = 3;

export class ClientTimeout {
  #inARow = 0;
  #longestMs = 0;
  #estimateMs = 0;
  #validUntilMs = Number.NEGATIVE_INFINITY;
  #periodEndMs = Number.NEGATIVE_INFINITY;
  #arrivals = 0;
  #starts = 0;
  #emptySinceMs = Number.POSITIVE_INFINITY;
  #floodedPeriods = 0;
  /** The most requests that have started in one period of this flood. */
  startsPerPeriod = 0;

  /** Infinite while there is no estimate. */
  estimateMs(nowMs: number): number {
    this.#advance(nowMs);
    return nowMs < this.#validUntilMs ? this.#estimateMs : Number.POSITIVE_INFINITY;
  }

  /** A request could not start at once. */
  noteArrival(nowMs: number): void {
    if (nowMs - this.#emptySinceMs >= PERIOD_MS) this.#endFlood();
    this.#emptySinceMs = Number.POSITIVE_INFINITY;
    this.#advance(nowMs);
    this.#arrivals++;
  }

  noteStarted(): void {
    this.#starts++;
  }

  /** The client of the oldest request has gone. */
  noteAbandoned(waitedMs: number, nowMs: number): void {
    this.#longestMs = Math.max(this.#longestMs, waitedMs);
    if (++this.#inARow < ABANDONED_IN_A_ROW) return;
    if (this.#floodedPeriods > 0 && this.#longestMs >= TIMEOUT_MIN_MS) {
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

  /** A sustained flood ends only if the queue stays empty: after a long turn, all that waited may have been refused. */
  noteEmpty(nowMs: number): void {
    if (this.#floodedPeriods < SUSTAINED_PERIODS) this.#endFlood();
    else this.#emptySinceMs = nowMs;
  }

  /** The clients that come next may be patient. */
  #endFlood(): void {
    this.#floodedPeriods = 0;
    this.startsPerPeriod = 0;
    this.#arrivals = 0;
    this.#starts = 0;
    this.#validUntilMs = Number.NEGATIVE_INFINITY;
  }

  #advance(nowMs: number): void {
    if (nowMs < this.#periodEndMs) return;
    this.#periodEndMs = nowMs + PERIOD_MS;
    this.startsPerPeriod = Math.max(this.startsPerPeriod, this.#starts);
    if (this.#arrivals - this.#starts >= FLOOD_EXCESS) this.#floodedPeriods++;
    else if (this.#floodedPeriods < SUSTAINED_PERIODS) this.#endFlood();
    else this.#floodedPeriods = SUSTAINED_PERIODS - 1;
    this.#arrivals = 0;
    this.#starts = 0;
  }
}
