import type { Clock, Timer } from "./clock.ts";

/**
 * One timer for many deadlines, which only ever moves earlier. When it fires, the owner checks all deadlines and
 * returns the next. Messages that finish in time, nearly all of them, thus cost no timer.
 */
export class DeadlineTimer {
  readonly #clock: Clock;
  readonly #onDue: (nowMs: number) => number;
  #timer: Timer | null = null;
  #dueMs = Number.POSITIVE_INFINITY;

  /** `onDue` handles what has expired, and returns the next deadline (monotonic) or Infinity. */
  constructor(clock: Clock, onDue: (nowMs: number) => number) {
    this.#clock = clock;
    this.#onDue = onDue;
  }

  arm(deadlineMs: number, nowMs: number): void {
    if (deadlineMs >= this.#dueMs) return;
    this.#timer?.cancel();
    this.#dueMs = deadlineMs;
    this.#timer = this.#clock.after(deadlineMs - nowMs, () => this.#fire());
  }

  close(): void {
    this.#timer?.cancel();
  }

  #fire(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#dueMs = Number.POSITIVE_INFINITY;
    const nextMs = this.#onDue(nowMs);
    if (nextMs < Number.POSITIVE_INFINITY) this.arm(nextMs, nowMs);
  }
}
