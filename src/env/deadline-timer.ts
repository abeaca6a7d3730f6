import type { Clock, Timer } from "./clock.ts";

/** Bounds on the interval between two checks of the deadlines. */
export interface CheckInterval {
  /** For the deadlines that a check leaves or sets. One that is set later may bring the next check forward. */
  readonly minMs: number;
  readonly maxMs: number;
}

const UNBOUNDED: CheckInterval = { minMs: 0, maxMs: Number.POSITIVE_INFINITY };

/**
 * One timer for many deadlines, which only ever moves earlier. When it fires, the owner checks all deadlines and
 * returns the next. Work that finishes in time, nearly all of it, thus costs a comparison and no timer.
 */
export class DeadlineTimer {
  readonly #clock: Clock;
  readonly #check: (nowMs: number) => number;
  readonly #interval: CheckInterval;
  #timer: Timer | null = null;
  #dueMs = Number.POSITIVE_INFINITY;
  /** Set during a check. */
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  /** `check` handles what has expired, and returns the next deadline or Infinity. All times are monotonic. */
  constructor(clock: Clock, check: (nowMs: number) => number, interval: CheckInterval = UNBOUNDED) {
    this.#clock = clock;
    this.#check = check;
    this.#interval = interval;
  }

  arm(deadlineMs: number): void {
    if (deadlineMs >= this.#dueMs) return;
    this.#timer?.cancel();
    const nowMs = this.#clock.monotonicMs();
    this.#dueMs = Math.min(Math.max(deadlineMs, this.#notBeforeMs), nowMs + this.#interval.maxMs);
    this.#timer = this.#clock.after(Math.max(0, this.#dueMs - nowMs), () => this.#fire());
  }

  close(): void {
    this.#timer?.cancel();
  }

  #fire(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#notBeforeMs = nowMs + this.#interval.minMs;
    this.arm(this.#check(nowMs));
    this.#notBeforeMs = Number.NEGATIVE_INFINITY;
  }
}
