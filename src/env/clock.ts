/** A cancellable one-shot timer. */
export interface Timer {
  cancel(): void;
}

/** The injected source of time, virtual in the simulator. Code outside `runtimes/` must use no other clock. */
export interface Clock {
  /** Milliseconds since 1970, may jump either way. Fractions allowed. */
  wallMs(): number;
  /** Milliseconds since some fixed moment, never goes back. */
  monotonicMs(): number;
  /** Runs `act` once, `delayMs` from now or later. */
  after(delayMs: number, act: () => void): Timer;
  /** Runs `act` at the end of this event loop turn (setImmediate), where the turn's writes are committed together. */
  endOfTurn(act: () => void): void;
  /** True if a test sets the wall clock, so that its jumps are intended. May be slow: ask only after a jump. */
  readonly isWallFaked?: () => boolean;
  /** How far a test has moved both times forward on purpose, in all. That is no pause of the process. */
  skippedMs?(): number;
}

/** Its monotonic time pauses while the machine sleeps, as on Linux, so it gives a *lower bound* on elapsed time. */
export interface MachineClock extends Clock {
  readonly countsSleep?: false;
}

/** Its monotonic time includes the machine's sleep. Use it for deadlines and for the age of received messages. */
export interface DeadlineClock extends Clock {
  readonly countsSleep?: true;
}

/** The clock for detecting pauses of the process: it leaves out the time that a test has skipped. */
export function withoutSkips(clock: MachineClock): MachineClock {
  if (clock.skippedMs === undefined) return clock;
  const skippedMs = (): number => clock.skippedMs?.() ?? 0;
  return {
    wallMs: () => clock.wallMs() - skippedMs(),
    monotonicMs: () => clock.monotonicMs() - skippedMs(),
    after: (delayMs, act) => clock.after(delayMs, act),
    endOfTurn: (act) => clock.endOfTurn(act),
  };
}
