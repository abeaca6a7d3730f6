/**
 * Keeps the process alive while a test may be waiting for the store, and no longer. Without this, `node:test` and Deno
 * would end a test whose request waits for one of the store's timers.
 */
import type { Timer } from "../../src/env/clock.ts";
import { systemClock } from "../system/system-clock.ts";

/**
 * Nothing tells whether a test awaits an open watch or a lock, or has forgotten it. So they keep the process for this
 * long after the last call. It exceeds the pauses of a lock's waiter, and is below those of a default lease's renewals.
 */
const LINGER_MS = 3_000;

/** A `call` is a request or a method of the store. `sleep` and `timer` are those of clients. */
export type Activity = "call" | "sleep" | "watch" | "timer";

export class KeepAlive {
  readonly #counts: Record<Activity, number> = { call: 0, sleep: 0, watch: 0, timer: 0 };
  #lastCallMs = 0;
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

  during<T>(work: () => Promise<T>): Promise<T> {
    const end = this.begin("call");
    return work().finally(end);
  }

  end(): void {
    this.#isOver = true;
    this.#update();
  }

  #count(activity: Activity, by: number): void {
    this.#counts[activity] += by;
    if (activity === "call") this.#lastCallMs = systemClock.monotonicMs();
    this.#update();
  }

  #update(): void {
    const { call, sleep, watch, timer } = this.#counts;
    const lingerMs = this.#lastCallMs + LINGER_MS - systemClock.monotonicMs();
    // The reader of a watch always has one sleep, with which it detects a silent stream.
    const isAwaited = call > 0 || sleep > watch;
    if (this.#isOver || !(isAwaited || (watch + timer > 0 && lingerMs > 0))) {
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
