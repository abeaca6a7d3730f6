import { TRANSFER_BURST_MS } from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/worker.ts";

/** A long wait is taken in steps, so that it notices a higher rate. */
const WAIT_STEP_MS = 5_000;

/** Rate limiter for a background worker. The worker reports its usage afterwards and waits before it does more. */
export class Throttle {
  readonly #clock: Clock;
  #perSecond: number;
  /** When the usage so far is paid off, on the monotonic clock. */
  #paidMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, perSecond: number) {
    this.#clock = clock;
    this.#perSecond = perSecond;
  }

  /** How much one message should use, from 1 to `most`. */
  burst(most: number): number {
    return Math.max(1, Math.min(most, Math.floor((this.#perSecond * TRANSFER_BURST_MS) / 1000)));
  }

  get isThrottled(): boolean {
    return this.#paidMs > this.#clock.monotonicMs();
  }

  /** Also applies to usage that is not paid off yet. At a very low rate that could take days. */
  setRate(perSecond: number): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.isThrottled)
      this.#paidMs = nowMs + ((this.#paidMs - nowMs) * this.#perSecond) / perSecond;
    this.#perSecond = perSecond;
  }

  used(amount: number): void {
    const start = Math.max(this.#paidMs, this.#clock.monotonicMs());
    this.#paidMs = start + (amount * 1000) / this.#perSecond;
  }

  /** Resolves when all usage is paid off, usually at once. */
  async wait(): Promise<void> {
    for (;;) {
      const leftMs = this.#paidMs - this.#clock.monotonicMs();
      // A timer takes at least 1 ms, so a smaller debt carries over.
      if (leftMs < 1) return;
      await sleep(this.#clock, Math.min(leftMs, WAIT_STEP_MS));
    }
  }
}
