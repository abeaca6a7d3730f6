import { type Listed, NO_POSITION, Roster } from "../../core/collections/roster.ts";
import type { Clock } from "../../env/clock.ts";
import { type CheckInterval, DeadlineTimer } from "../../env/deadline-timer.ts";

/** Something with a deadline. */
export interface Waiting extends Listed {
  /** Monotonic. Tell `Deadlines` when it moves earlier. */
  readonly dueMs: number;
  /** Called when it is due, or a little later. */
  tick(nowMs: number): void;
}

/** The result of `Deadlines.until` when the deadline came first. */
export const LATE = Symbol("late");

const CHECK_INTERVAL: CheckInterval = {
  // Bounds the number of checks, and how late a deadline is noticed.
  minMs: 20,
  // Timers stop while the machine sleeps, but the clock of deadlines does not (env/wakeful-clock.ts).
  maxMs: 1_000,
};

/** The requests that wait for a deadline. They share one timer, so one that completes in time costs a list entry. */
export class Deadlines {
  readonly #waiting = new Roster<Waiting>();
  readonly #timer: DeadlineTimer;

  constructor(clock: Clock) {
    this.#timer = new DeadlineTimer(clock, (nowMs) => this.#check(nowMs), CHECK_INTERVAL);
  }

  /** Call it again when the due time moves earlier. */
  add(waiting: Waiting): void {
    this.#waiting.add(waiting);
    this.#timer.arm(waiting.dueMs);
  }

  /** As `add`, but only for an entry that is in the list. */
  hasten(waiting: Waiting): void {
    if (this.#waiting.has(waiting)) this.#timer.arm(waiting.dueMs);
  }

  delete(waiting: Waiting): void {
    this.#waiting.delete(waiting);
  }

  /** Bounds a wait for the local disk, whose fsync may hang. The work itself goes on. */
  until<T>(dueMs: number, work: T | Promise<T>): Promise<T | typeof LATE> {
    if (!(work instanceof Promise)) return Promise.resolve(work);
    return new Promise((resolve, reject) => {
      const end = (result: T | typeof LATE): void => {
        this.delete(waiting);
        resolve(result);
      };
      const waiting = { position: NO_POSITION, dueMs, tick: () => end(LATE) };
      this.add(waiting);
      work.then(end, (error: unknown) => {
        this.delete(waiting);
        reject(error);
      });
    });
  }

  #check(nowMs: number): number {
    const due = this.#waiting.items.filter(({ dueMs }) => dueMs <= nowMs);
    for (const waiting of due) if (this.#waiting.has(waiting)) waiting.tick(nowMs);
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { dueMs } of this.#waiting.items) nextMs = Math.min(nextMs, dueMs);
    return nextMs;
  }
}
