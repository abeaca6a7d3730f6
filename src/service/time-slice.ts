import type { Clock } from "../env/clock.ts";

/** How long work may block the event loop before it yields. */
const SLICE_MS = 5;

/** Time-slices work made of many small steps that never wait, which would otherwise block the event loop. */
export class TimeSlice {
  readonly #clock: Clock;
  #sinceMs: number;
  #pausing: Promise<void> | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sinceMs = clock.monotonicMs();
  }

  /** Check between steps, and `pause` while it is true. */
  get shouldPause(): boolean {
    return this.#clock.monotonicMs() - this.#sinceMs > SLICE_MS;
  }

  /** Resolves in a later turn of the event loop. Concurrent callers share one pause. */
  async pause(): Promise<void> {
    this.#pausing ??= new Promise((resolve) => this.#clock.endOfTurn(resolve));
    const pausing = this.#pausing;
    await pausing;
    if (this.#pausing !== pausing) return;
    this.#pausing = null;
    this.#sinceMs = this.#clock.monotonicMs();
  }
}
