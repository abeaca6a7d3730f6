import { stallMs } from "../../core/layout/failure-detector.ts";
import { type Clock, type MachineClock, withoutSkips } from "../../env/clock.ts";
import { WakefulClock } from "../../env/wakeful-clock.ts";
import { sleep, type Worker } from "../../env/worker.ts";
import { SUSPICION_TICK_MS } from "./cluster-limits.ts";

/**
 * The longest that a request waits for a catch-up; an isolated node then continues with what it has. Above
 * SETTINGS_PATIENCE_MS, so that a layout whose settings never arrive is still adopted in time.
 */
export const CATCH_UP_MAX_MS = 1_500;

/**
 * Shorter pauses do not set `isBehind`. A revocation takes up to two seconds to reach all nodes anyway, and a busy
 * machine would otherwise reject requests at every stall.
 */
const BEHIND_AFTER_PAUSE_MS = 1_000;

/**
 * Requests show that the process runs although its timers are late. That counts for this long after the last timer: a
 * process that never yields does not hear its peers either.
 */
const BUSY_MAX_MS = 5_000;

/**
 * Detects that this process or its machine was paused, and fetches the missed decisions before the next request is
 * served. A namespace may have been deleted and recreated, and writes under its old id would be lost. The time before
 * startup counts as a pause.
 */
export class PauseDetector implements Worker {
  readonly name = "pauses";
  readonly #clock: Clock;
  readonly #refresh: (all: boolean) => Promise<void>;
  #dueMs = Number.NEGATIVE_INFINITY;
  #steppedMs = Number.NEGATIVE_INFINITY;
  #catchingUp: Promise<void> | null = null;
  #refreshes = 0;
  #hasMissed = false;

  /**
   * `refresh` gets `all` after `missed`, and at startup, when peers that stopped before this node still count as down.
   * REQUIRES: it never rejects.
   */
  constructor(clock: MachineClock, refresh: (all: boolean) => Promise<void>) {
    this.#clock = new WakefulClock(withoutSkips(clock));
    this.#refresh = refresh;
  }

  step(): Promise<number> {
    void this.catchingUp();
    this.#steppedMs = this.#clock.monotonicMs();
    this.#dueMs = this.#steppedMs + SUSPICION_TICK_MS;
    return Promise.resolve(SUSPICION_TICK_MS);
  }

  /**
   * Reports a change missed without a pause. The next request waits for a catch-up all the same. It does not set
   * `isBehind`, or each new namespace could make a node with slow peers refuse all its clients.
   */
  missed(): void {
    this.#hasMissed = true;
  }

  /**
   * True while the catch-up after a long pause runs. Unlike `catchingUp` it lasts until the peers have responded or
   * failed, so that a client whose token was revoked meanwhile is not let in.
   */
  get isBehind(): boolean {
    return this.#refreshes > 0;
  }

  /** Null if there is nothing to wait for. Checks the clock itself: after a pause a request may precede the timers. */
  catchingUp(): Promise<void> | null {
    const nowMs = this.#clock.monotonicMs();
    const lateMs = stallMs(this.#dueMs, nowMs);
    const isDeaf = nowMs - this.#steppedMs > BUSY_MAX_MS;
    // A busy process is not a paused one: a pause is a gap between two signs of life.
    this.#dueMs = nowMs + SUSPICION_TICK_MS;
    if (lateMs > 0 || isDeaf || this.#hasMissed) {
      const asksAll = this.#hasMissed || lateMs === Number.POSITIVE_INFINITY;
      this.#hasMissed = false;
      this.#steppedMs = nowMs;
      const isLong = lateMs > BEHIND_AFTER_PAUSE_MS || isDeaf;
      if (isLong) this.#refreshes++;
      const refreshing = this.#refresh(asksAll).then(() => {
        if (isLong) this.#refreshes--;
      });
      const running = Promise.race([refreshing, sleep(this.#clock, CATCH_UP_MAX_MS)]);
      const ended = running.then(() => {
        if (this.#catchingUp === ended) this.#catchingUp = null;
      });
      this.#catchingUp = ended;
    }
    return this.#catchingUp;
  }
}
