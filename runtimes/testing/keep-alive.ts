/**
 * Keeps the process alive while a test may be waiting for the store, and no longer. Without this, `node:test` and Deno
 * would end a test whose request waits for one of the store's timers.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Timer } from "../../src/env/clock.ts";
import { systemClock } from "../system/system-clock.ts";

/**
 * Nothing tells whether a test awaits an open watch or a lock, or has forgotten it. So they keep the process for this
 * long after the last sign of a test. It exceeds the pauses of a lock's waiter.
 */
const LINGER_MS = 3_000;

/** Set in what a client's timer has started, such as the renewal of a lease, but not in a call that has awaited one. */
const startedByTimer = new AsyncLocalStorage<true>();

/**
 * A `call` is a request or a method of the store. `sleep` and `timer` are those of clients, and `reconnect` is the
 * pause of a watch that retries without end. A `fault` refuses all requests while it lasts.
 */
export type Activity = "call" | "sleep" | "watch" | "timer" | "reconnect" | "fault";

export function runAsTimer(act: () => void): void {
  startedByTimer.run(true, act);
}

export function isStartedByTimer(): boolean {
  return startedByTimer.getStore() === true;
}

export class KeepAlive {
  readonly #counts: Record<Activity, number> = {
    call: 0,
    sleep: 0,
    watch: 0,
    timer: 0,
    reconnect: 0,
    fault: 0,
  };
  #lastSignMs = 0;
  #timer: Timer | null = null;
  #isOver = false;

  /** The result ends the activity, and may be called more than once. */
  begin(activity: Activity): () => void {
    let isEnded = false;
    this.#count(activity, 1);
    return () => {
      if (!isEnded) this.#count(activity, -1);
      isEnded = true;
    };
  }

  /**
   * Runs a call. Its end is a sign of a test, unless `isRoutine` says that it could recur for ever without one.
   * That gets undefined if the call has rejected.
   */
  async during<T>(
    work: () => Promise<T>,
    isRoutine: (result: T | undefined) => boolean = () => false,
  ): Promise<T> {
    const end = this.begin("call");
    let result: T | undefined;
    try {
      result = await work();
      return result;
    } finally {
      if (!isRoutine(result)) this.#lastSignMs = systemClock.monotonicMs();
      end();
    }
  }

  end(): void {
    this.#isOver = true;
    this.#update();
  }

  #count(activity: Activity, by: number): void {
    this.#counts[activity] += by;
    if (activity === "fault") this.#lastSignMs = systemClock.monotonicMs();
    this.#update();
  }

  #update(): void {
    const { call, sleep, watch, timer, reconnect, fault } = this.#counts;
    const lingerMs = this.#lastSignMs + LINGER_MS - systemClock.monotonicMs();
    // The reader of a watch always has one sleep, with which it detects a silent stream.
    // A reconnect cannot succeed during a fault, and only a test that is still running can end that.
    const isAwaited = call > 0 || sleep > watch || (reconnect > 0 && fault === 0);
    if (this.#isOver || !(isAwaited || (watch + timer + reconnect > 0 && lingerMs > 0))) {
      this.#timer?.cancel();
      this.#timer = null;
      return;
    }
    this.#timer ??= systemClock.after(lingerMs > 0 ? lingerMs : LINGER_MS, () => {
      this.#timer = null;
      this.#update();
    });
  }
}
