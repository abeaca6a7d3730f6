import type { Clock, Timer } from "../../../src/env/clock.ts";

interface Event {
  readonly dueMs: number;
  act: (() => void) | null;
}

/**
 * A virtual clock whose event-loop turns last until the next whole millisecond. Requests then share commits and peer
 * requests as on a busy node. In the simulator's clock a turn takes no time, so each would travel alone.
 */
export class WorkClock implements Clock {
  #nowMs = 1_000;
  /** In the order in which they are due. */
  readonly #events: Event[] = [];

  wallMs(): number {
    return 1_800_000_000_000 + Math.floor(this.#nowMs);
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  after(delayMs: number, act: () => void): Timer {
    return this.at(Math.ceil(delayMs), act);
  }

  endOfTurn(act: () => void): void {
    this.at(Math.ceil(this.#nowMs) - this.#nowMs, act);
  }

  /** Like `after`, without rounding. */
  at(delayMs: number, act: () => void): Timer {
    const event: Event = { dueMs: this.#nowMs + Math.max(0, delayMs), act };
    const before = this.#events.findLastIndex(({ dueMs }) => dueMs <= event.dueMs);
    this.#events.splice(before + 1, 0, event);
    return {
      cancel: () => {
        event.act = null;
      },
    };
  }

  /** Runs one event in each real turn, so that its promise jobs end first. It makes no promise for each, since they count. */
  runUntil(isDone: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const step = (): void => {
        if (isDone()) {
          resolve();
          return;
        }
        const event = this.#events.shift();
        if (event === undefined) {
          reject(new Error("Nothing is left to happen"));
          return;
        }
        this.#nowMs = event.dueMs;
        event.act?.();
        setImmediate(step);
      };
      step();
    });
  }
}
