/**
 * A token bucket that holds one second's allowance. A batch may overdraw it, so that one of any size gets its turn. The
 * debt delays the next operations, which keeps the average at the limit.
 */
export class TokenBucket {
  #tokens = Number.POSITIVE_INFINITY;
  #filledMs = 0;

  /** Takes `count` tokens and returns 0 if `needed` are there. Otherwise returns the ms until one will be. */
  take(count: number, needed: number, perSecond: number, nowMs: number): number {
    const earned = ((nowMs - this.#filledMs) * perSecond) / 1000;
    this.#tokens = Math.min(perSecond, this.#tokens + earned);
    this.#filledMs = nowMs;
    if (this.#tokens < needed) return ((1 - this.#tokens) * 1000) / perSecond;
    this.#tokens -= count;
    return 0;
  }
}
