/**
 * Decides when operations start. In a closed loop each caller starts one as soon as its last has ended. In an open loop
 * they come due at a fixed rate and wait for a free caller. Latency counts from the due time, so a stall shows in all
 * the operations that it delays, and not only in those that were in flight ("coordinated omission").
 */
import type { Clock } from "../../env/clock.ts";

export interface LoopOptions {
  readonly durationMs: number;
  /** Callers, each with one operation in flight at most. */
  readonly concurrency: number;
  /** Operations per second. Null for a closed loop. */
  readonly rate: number | null;
  /** How long after the end an operation that was due before it may still start. */
  readonly catchUpMs: number;
  /** Ends the loop early. Operations in flight are awaited. */
  readonly stop: AbortSignal;
}

export interface Turn {
  /** Counts from 0. */
  readonly index: number;
  /** Monotonic. */
  readonly dueMs: number;
  /** When the loop is to end. */
  readonly endMs: number;
}

export interface LoopResult {
  /** Less than asked for if the loop was stopped. */
  readonly durationMs: number;
  /** Operations that came due and never found a free caller. */
  readonly notStarted: number;
}

/** At a stop, operations that came due this recently may only be waiting for their timer. */
const TIMER_SLACK_MS = 50;

/** REQUIRES: `operate` never rejects. */
export async function runLoop(
  clock: Clock,
  { durationMs, concurrency, rate, catchUpMs, stop }: LoopOptions,
  operate: (turn: Turn) => Promise<void>,
): Promise<LoopResult> {
  const startMs = clock.monotonicMs();
  const endMs = startMs + durationMs;
  let ranMs = stop.aborted ? 0 : durationMs;
  let claimed = 0;
  let started = 0;
  const sleepers = new Set<() => void>();
  const onStop = (): void => {
    ranMs = Math.min(ranMs, clock.monotonicMs() - startMs);
    for (const wake of sleepers) wake();
  };
  const call = async (): Promise<void> => {
    for (;;) {
      const index = claimed++;
      const offsetMs = rate === null ? clock.monotonicMs() - startMs : (index * 1000) / rate;
      if (offsetMs >= durationMs) return;
      const dueMs = startMs + offsetMs;
      // A runtime's timer can fire a fraction of a millisecond early.
      while (rate !== null && !stop.aborted && clock.monotonicMs() < dueMs) {
        await sleepAmong(sleepers, clock, dueMs - clock.monotonicMs());
      }
      if (stop.aborted || clock.monotonicMs() > endMs + catchUpMs) return;
      started++;
      await operate({ index, dueMs, endMs });
    }
  };
  stop.addEventListener("abort", onStop);
  await Promise.all(Array.from({ length: concurrency }, call));
  stop.removeEventListener("abort", onStop);
  if (rate === null) return { durationMs: ranMs, notStarted: 0 };
  const dueMs = stop.aborted ? Math.max(0, ranMs - TIMER_SLACK_MS) : ranMs;
  return { durationMs: ranMs, notStarted: Math.max(0, Math.ceil((dueMs * rate) / 1000) - started) };
}

/** While it sleeps, `sleepers` holds a function that wakes it early. */
function sleepAmong(sleepers: Set<() => void>, clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      timer.cancel();
      sleepers.delete(wake);
      resolve();
    };
    const timer = clock.after(delayMs, wake);
    sleepers.add(wake);
  });
}
