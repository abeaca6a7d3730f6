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
}

/** Its monotonic time pauses while the machine sleeps, as on Linux, so it gives a *lower bound* on elapsed time. */
export interface MachineClock extends Clock {
  readonly countsSleep?: false;
}

/** Its monotonic time includes the machine's sleep. Use it for deadlines and for the age of received messages. */
export interface DeadlineClock extends Clock {
  readonly countsSleep?: true;
}
