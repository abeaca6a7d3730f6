/** Replaces process exit in an embedded node: after `end`, none of the node's timers runs. */
import type { MachineClock, Timer } from "../../src/env/clock.ts";
import type { Logger } from "../../src/env/logger.ts";
import { realWallMs } from "../system/real-timers.ts";
import { systemClock } from "../system/system-clock.ts";

const OVER: Timer = { cancel: () => undefined };
/** Two ways to read the same clock differ by less. */
const FAKE_DATE_MIN_MS = 1_000;

function isDateFaked(): boolean {
  // The real time is read on both sides, so that a stall between two readings does not look like a fake.
  const [beforeMs, dateMs, afterMs] = [realWallMs(), Date.now(), realWallMs()];
  return dateMs < beforeMs - FAKE_DATE_MIN_MS || dateMs > afterMs + FAKE_DATE_MIN_MS;
}

export class Life {
  /** Why the node failed, if it did. */
  failure: Error | null = null;
  readonly #logger: Logger;
  readonly #onFailure: (failure: Error) => void;
  readonly #time: MachineClock;
  readonly #timers = new Set<Timer>();
  #isOver = false;
  /** Stays true, because the jump back to the real time is intended too. */
  #hasSeenFakeDate = isDateFaked();

  constructor(logger: Logger, onFailure: (failure: Error) => void, time = systemClock) {
    this.#time = time;
    this.#logger = logger;
    this.#onFailure = onFailure;
  }

  /** The given clock, except that no callback runs after `end`. */
  readonly clock: MachineClock = {
    wallMs: () => this.#time.wallMs(),
    monotonicMs: () => this.#time.monotonicMs(),
    skippedMs: () => this.#time.skippedMs?.() ?? 0,
    isWallFaked: () => {
      this.#hasSeenFakeDate ||= isDateFaked();
      return this.#hasSeenFakeDate;
    },
    after: (delayMs, act) => {
      if (this.#isOver) return OVER;
      const inner = this.#time.after(delayMs, () => {
        this.#timers.delete(timer);
        this.#run(act);
      });
      const timer: Timer = {
        cancel: () => {
          this.#timers.delete(timer);
          inner.cancel();
        },
      };
      this.#timers.add(timer);
      return timer;
    },
    endOfTurn: (act) => {
      this.#time.endOfTurn(() => this.#run(act));
    },
  };

  end(): void {
    this.#isOver = true;
    for (const timer of this.#timers) timer.cancel();
  }

  /** Implements Env.failStop. The process belongs to the host, so only the node stops. */
  readonly failStop = (reason: string, cause?: unknown): never => {
    const failure = this.failure ?? new Error(`The node has stopped: ${reason}`, { cause });
    if (this.failure === null) {
      this.failure = failure;
      this.#logger.error("fail-stop", { reason, cause: String(cause) });
      this.end();
      this.#onFailure(failure);
    }
    throw failure;
  };

  /** An uncaught error is a bug that leaves unknown state. It stops the node, and must not reach the host. */
  #run(act: () => void): void {
    if (this.#isOver) return;
    try {
      act();
    } catch (error) {
      if (this.failure !== null) return;
      try {
        this.failStop("it hit a bug", error);
      } catch {
        // `failStop` always throws, and has already notified the host.
      }
    }
  }
}
