import { type Listed, NO_POSITION, Roster } from "../../core/collections/roster.ts";
import type { Clock, Timer } from "../../env/clock.ts";

/** Something with a deadline. */
export interface Waiting extends Listed {
  /** Monotonic. Tell `Deadlines` when it moves earlier. */
  readonly dueMs: number;
  /** Called when it is due, or a little later. */
  tick(nowMs: number): void;
}

/** The result of `Deadlines.until` when the deadline came first. */
export const LATE = Symbol("late");

/** The shortest interval between checks. It bounds their number, and how late a deadline is noticed. */
const CHECK_MIN_MS = 20;
/** The longest. Timers stop while the machine sleeps, but the clock of deadlines does not (env/wakeful-clock.ts). */
const CHECK_MAX_MS = 1_000;

/**
 * One timer for all deadlines, instead of two for each request. It is set for the earliest and only ever moved earlier,
 * so a request that completes in time costs a list entry and a comparison.
 */
export class Deadlines {
  readonly #clock: Clock;
  readonly #waiting = new Roster<Waiting>();
  #timer: Timer | null = null;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call it again when the due time moves earlier. */
  add(waiting: Waiting): void {
    this.#waiting.add(waiting);
    this.#arm(waiting.dueMs);
  }

  /** As `add`, but only for an entry that is in the list. */
  hasten(waiting: Waiting): void {
    if (this.#waiting.has(waiting)) this.#arm(waiting.dueMs);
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

  #arm(dueMs: number): void {
    if (dueMs >= this.#dueMs) return;
    this.#timer?.cancel();
    const nowMs = this.#clock.monotonicMs();
    const delayMs = Math.min(Math.max(0, dueMs - nowMs), CHECK_MAX_MS);
    this.#dueMs = nowMs + delayMs;
    this.#timer = this.#clock.after(delayMs, () => this.#check());
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs();
    // Entries added during the check are covered by the loop below.
    this.#dueMs = Number.NEGATIVE_INFINITY;
    const due = this.#waiting.items.filter(({ dueMs }) => dueMs <= nowMs);
    for (const waiting of due) if (this.#waiting.has(waiting)) waiting.tick(nowMs);
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { dueMs } of this.#waiting.items) nextMs = Math.min(nextMs, dueMs);
    this.#dueMs = Number.POSITIVE_INFINITY;
    if (this.#waiting.size > 0) this.#arm(Math.max(nextMs, nowMs + CHECK_MIN_MS));
  }
}
