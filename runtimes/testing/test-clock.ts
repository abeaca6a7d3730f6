/**
 * The time of a test store: real time plus what the test has skipped. It keeps running, because a frozen clock would
 * hang every retry and poll until the test thought of advancing it. None of its timers keeps the process alive.
 */
import type { MachineClock, Timer } from "../../src/env/clock.ts";
import { nextTurn } from "../system/real-timers.ts";
import { backgroundTimer, systemClock } from "../system/system-clock.ts";

/** `settle` ends after this many turns without work. A response needs a few to pass through the runtime's streams. */
const QUIET_TURNS = 8;
/** It also ends after this many in all, because an application may keep the store busy for ever. */
const SETTLE_TURNS_MAX = 500;

/**
 * The end of an advance passes in steps, because a watch needs several timers in turn to catch up: the pause before a
 * reconnect, a poll of a second, and a beat of up to five.
 */
const STEPPED_MS = 8_000;
const STEP_MS = 1_000;

interface Pending {
  readonly skipsSteps: boolean;
  readonly dueMs: number;
  readonly act: () => void;
  real: Timer;
}

export class TestClock implements MachineClock {
  readonly #startMs: number;
  readonly #originMs = systemClock.monotonicMs();
  readonly #pending = new Set<Pending>();
  #skippedMs = 0;
  /** Counts the callbacks that have run. */
  #work = 0;
  #isOver = false;

  constructor(startMs: number) {
    this.#startMs = startMs;
  }

  wallMs(): number {
    return this.#startMs + Math.floor(this.monotonicMs());
  }

  monotonicMs(): number {
    return systemClock.monotonicMs() - this.#originMs + this.#skippedMs;
  }

  skippedMs(): number {
    return this.#skippedMs;
  }

  /** A timer that `skipsSteps` sees each advance as a single jump. */
  after(delayMs: number, act: () => void, { skipsSteps = false } = {}): Timer {
    const dueMs = this.monotonicMs() + delayMs;
    const real = backgroundTimer(delayMs, () => this.#fire(timer));
    const timer: Pending = { dueMs, act, skipsSteps, real };
    this.#pending.add(timer);
    if (this.#isOver) this.#cancel(timer);
    return { cancel: () => this.#cancel(timer) };
  }

  endOfTurn(act: () => void): void {
    systemClock.endOfTurn(() => {
      this.#work++;
      act();
    });
  }

  /** Takes the same number of steps for any long time: a periodic timer does not run once for each period. */
  async advance(ms: number): Promise<void> {
    // A request that is under way would otherwise miss its deadline.
    await this.settle();
    let leftMs = ms;
    do {
      const stepMs = leftMs > STEPPED_MS ? leftMs - STEPPED_MS : Math.min(leftMs, STEP_MS);
      leftMs -= stepMs;
      this.#skip(stepMs, leftMs === 0);
      await this.settle();
    } while (leftMs > 0);
  }

  #skip(ms: number, isLastStep: boolean): void {
    this.#skippedMs += ms;
    const nowMs = this.monotonicMs();
    for (const timer of [...this.#pending].sort((a, b) => a.dueMs - b.dueMs)) {
      if (!this.#pending.has(timer) || (timer.skipsSteps && !isLastStep)) continue;
      timer.real.cancel();
      if (timer.dueMs <= nowMs) this.#fire(timer);
      else timer.real = backgroundTimer(timer.dueMs - this.monotonicMs(), () => this.#fire(timer));
    }
  }

  /** Resolves when the work that needs no timer is done. */
  async settle(): Promise<void> {
    for (let turn = 0, quiet = 0; quiet < QUIET_TURNS && turn < SETTLE_TURNS_MAX; turn++) {
      const before = this.#work;
      await nextTurn();
      quiet = this.#work === before ? quiet + 1 : 0;
    }
  }

  /** No timer runs afterwards. */
  end(): void {
    this.#isOver = true;
    for (const timer of this.#pending) this.#cancel(timer);
  }

  #fire(timer: Pending): void {
    this.#pending.delete(timer);
    this.#work++;
    timer.act();
  }

  #cancel(timer: Pending): void {
    this.#pending.delete(timer);
    timer.real.cancel();
  }
}
