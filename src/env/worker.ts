import type { Steps } from "../core/base/steps.ts";
import type { Clock, Timer } from "./clock.ts";
import type { Logger } from "./logger.ts";

/** Background work in steps of bounded length. `step` returns the delay until the next step, in ms. */
export interface Worker {
  readonly name: string;
  step(): Promise<number>;
  /** Called once, at the start. The worker may keep `wake`, and call it to run its next step immediately. */
  wakeBy?(wake: () => void): void;
}

export interface RunningWorker {
  /** Stops the worker: no further step begins. Resolves when the running step has finished. */
  stop(): Promise<void>;
}

const PAUSE_AFTER_ERROR_MS = 1_000;
/** A repeated error is logged once per this interval. Some are permanent, like a scrub of a damaged sole copy. */
const SAME_ERROR_AGAIN_MS = 24 * 3_600_000;

/** Runs a worker's steps one after another. If a step throws, logs the error and retries after a pause. */
export function startWorker(
  clock: Clock,
  logger: Logger,
  worker: Worker,
  firstDelayMs: number,
): RunningWorker {
  let stopped = false;
  /** The worker has called `wake` since its last step began. */
  let isWoken = false;
  let timer: Timer | null = null;
  let running: Promise<void> = Promise.resolve();
  let lastError = "";
  let loggedAtMs = 0;

  const logError = (text: string): void => {
    const nowMs = clock.monotonicMs();
    if (text === lastError && nowMs - loggedAtMs < SAME_ERROR_AGAIN_MS) return;
    lastError = text;
    loggedAtMs = nowMs;
    logger.error("worker-step-failed", { worker: worker.name, error: text });
  };
  const runStep = async (): Promise<void> => {
    isWoken = false;
    let delayMs = PAUSE_AFTER_ERROR_MS;
    try {
      delayMs = await worker.step();
      if (isWoken) delayMs = 0;
    } catch (error) {
      logError(String(error));
    }
    if (stopped) return;
    if (delayMs > 0) return schedule(delayMs);
    // Even the shortest timer would sleep for a millisecond.
    clock.endOfTurn(() => {
      if (!stopped) running = runStep();
    });
  };
  const schedule = (delayMs: number): void => {
    timer = clock.after(delayMs, () => {
      timer = null;
      running = runStep();
    });
  };
  worker.wakeBy?.(() => {
    if (isWoken || stopped) return;
    isWoken = true;
    // No timer means that a step is running. It may have missed the new work, so another step follows immediately.
    if (timer === null) return;
    timer.cancel();
    schedule(0);
  });
  schedule(firstDelayMs);
  return {
    stop: () => {
      stopped = true;
      timer?.cancel();
      return running;
    },
  };
}

export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    clock.after(delayMs, resolve);
  });
}

/** The result of `work`, or undefined if it takes longer than `ms`. The work itself goes on. */
export function within<T>(clock: Clock, ms: number, work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(Math.max(0, ms), () => resolve(undefined));
    work.then(
      (result) => {
        timer.cancel();
        resolve(result);
      },
      (error: unknown) => {
        timer.cancel();
        reject(error);
      },
    );
  });
}

/** Resolves at the end of this turn of the event loop. Long work awaits it between slices, so that requests can run. */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.endOfTurn(resolve));
}

/** How long `inTurns` keeps the thread. A request may wait this long at each of its hops. */
const TURN_MS = 5;

/** Runs the steps, and lets requests run in between. A short computation ends within the current turn. */
export async function inTurns<Result>(clock: Clock, steps: Steps<Result>): Promise<Result> {
  for (;;) {
    const untilMs = clock.monotonicMs() + TURN_MS;
    do {
      const step = steps.next();
      if (step.done) return step.value;
    } while (clock.monotonicMs() < untilMs);
    await nextTurn(clock);
  }
}
