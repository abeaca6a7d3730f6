import type { Clock } from "../../../env/clock.ts";
import { DeadlineTimer } from "../../../env/deadline-timer.ts";

/** A timer that is later than this shows that the process was paused or is overloaded. */
const LATE_MS = 50;

/**
 * A DeadlineTimer that also measures how long this process was able to read its sockets. A response may have been
 * waiting in one during a pause, so that time must not count against the peer.
 */
export class AwakeTimer {
  readonly #timer: DeadlineTimer;
  #armedMs = 0;
  #dueMs = Number.POSITIVE_INFINITY;
  /** The latest pause, or a series of them. It is taken to have begun when the late timer was set. */
  #pausedMs = Number.NEGATIVE_INFINITY;
  #resumedMs = Number.NEGATIVE_INFINITY;

  /** `onDue` is called after the sockets have been read once more. It must arm the timer again itself. */
  constructor(clock: Clock, onDue: () => void) {
    this.#timer = new DeadlineTimer(clock, (nowMs) => {
      this.#noticePause(nowMs);
      this.#dueMs = Number.POSITIVE_INFINITY;
      clock.endOfTurn(onDue);
      return Number.POSITIVE_INFINITY;
    });
  }

  arm(dueMs: number, nowMs: number): void {
    if (dueMs >= this.#dueMs) return;
    this.#armedMs = nowMs;
    this.#dueMs = dueMs;
    this.#timer.arm(dueMs);
  }

  /** The time from `sinceMs` until now, without the latest pause. */
  awakeMs(sinceMs: number, nowMs: number): number {
    if (nowMs - this.#dueMs > LATE_MS) this.#noticePause(nowMs);
    return nowMs - sinceMs - Math.max(0, this.#resumedMs - Math.max(this.#pausedMs, sinceMs));
  }

  close(): void {
    this.#timer.close();
  }

  #noticePause(nowMs: number): void {
    if (nowMs - this.#dueMs <= LATE_MS) return;
    if (this.#armedMs > this.#resumedMs + LATE_MS) this.#pausedMs = this.#armedMs;
    this.#resumedMs = nowMs;
  }
}
