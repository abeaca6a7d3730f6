import type { MachineClock, Timer } from "../../src/env/clock.ts";
import { clearTimeout, monotonicMs, setImmediate, setTimeout } from "./real-timers.ts";

/** The maximum delay of setTimeout. With a longer one the callback runs at once. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/**
 * A timer that never fires early. The runtimes count a timeout from the start of the event loop turn, so after a long
 * turn a plain setTimeout fires before the caller's deadline.
 */
class SystemTimer implements Timer {
  readonly #dueMs: number;
  readonly #act: () => void;
  #handle: ReturnType<typeof setTimeout>;

  constructor(delayMs: number, act: () => void) {
    this.#dueMs = monotonicMs() + delayMs;
    this.#act = act;
    this.#handle = this.#arm(delayMs);
  }

  cancel(): void {
    clearTimeout(this.#handle);
  }

  #arm(delayMs: number): ReturnType<typeof setTimeout> {
    // Node prints a warning for a negative delay, which a deadline in the past gives.
    const boundedMs = Math.min(Math.max(0, Math.ceil(delayMs)), TIMEOUT_MS_MAX);
    return setTimeout(() => this.#fire(), boundedMs);
  }

  #fire(): void {
    const leftMs = this.#dueMs - monotonicMs();
    if (leftMs > 0) this.#handle = this.#arm(leftMs);
    else this.#act();
  }
}

export const systemClock: MachineClock = {
  wallMs: () => Date.now(),
  monotonicMs,
  after: (delayMs, act) => new SystemTimer(delayMs, act),
  endOfTurn: (act) => {
    setImmediate(act);
  },
};
