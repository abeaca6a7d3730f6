import { READ_AHEAD_KEYS_MAX } from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";

/** The smoothed duration follows about this many fetches. */
const SMOOTHING = 32;
/** The share of its wait that a new fetch may expect to spend in the queue. The rest allows for a wrong estimate. */
const QUEUEING_SHARE = 0.5;

/** Starts a fetch. It never rejects, and always ends. */
export type StartFetch = () => Promise<void>;

/**
 * Runs fetches in their order of arrival, and turns away those that would come too late. If it took them all, each
 * would start just before its operation gives up, and an overloaded disk would do only useless work.
 */
export class FetchQueue {
  readonly #clock: Clock;
  readonly #atOnce: number;
  readonly #queued = new Set<StartFetch>();
  #running = 0;
  #fetchMs = 0;

  constructor(clock: Clock, atOnce: number) {
    this.#clock = clock;
    this.#atOnce = atOnce;
  }

  admits(waitMaxMs: number): boolean {
    const { size } = this.#queued;
    const expectedMs = (size * this.#fetchMs) / this.#atOnce;
    return size < READ_AHEAD_KEYS_MAX && expectedMs <= waitMaxMs * QUEUEING_SHARE;
  }

  add(start: StartFetch): void {
    if (this.#running < this.#atOnce) this.#run(start);
    else this.#queued.add(start);
  }

  delete(start: StartFetch): void {
    this.#queued.delete(start);
  }

  #run(start: StartFetch): void {
    const beganMs = this.#clock.monotonicMs();
    this.#running++;
    void start().then(() => {
      this.#running--;
      this.#fetchMs += (this.#clock.monotonicMs() - beganMs - this.#fetchMs) / SMOOTHING;
      const [next] = this.#queued;
      if (next === undefined) return;
      this.#queued.delete(next);
      this.#run(next);
    });
  }
}
