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
  readonly #keepsAlive: boolean;
  #handle: ReturnType<typeof setTimeout>;

  constructor(delayMs: number, act: () => void, keepsAlive = true) {
    this.#dueMs = monotonicMs() + delayMs;
    this.#act = act;
    this.#keepsAlive = keepsAlive;
    this.#handle = this.#arm(delayMs);
  }

  cancel(): void {
    clearTimeout(this.#handle);
  }

  #arm(delayMs: number): ReturnType<typeof setTimeout> {
    // Node prints a warning for a negative delay, which a deadline in the past gives.
    const boundedMs = Math.min(Math.max(0, Math.ceil(delayMs)), TIMEOUT_MS_MAX);
    const handle = setTimeout(() => this.#fire(), boundedMs);
    return this.#keepsAlive ? handle : handle.unref();
  }

  #fire(): void {
    const leftMs = this.#dueMs - monotonicMs();
    if (leftMs > 0) this.#handle = this.#arm(leftMs);
    else this.#act();
  }
}

/** Like `systemClock.after`, but the process may exit while it is pending. */
export function backgroundTimer(delayMs: number, act: () => void): Timer {
  return new SystemTimer(delayMs, act, false);
}

export const systemClock: MachineClock = {
  wallMs: () => Date.now(),
  monotonicMs,
  after: (delayMs, act) => new SystemTimer(delayMs, act),
  endOfTurn: (act) => {
    setImmediate(act);
  },
};
