import type { Clock } from "../env/clock.ts";
import { dutyPauseMs, type Worker } from "../env/worker.ts";

/** Idle poll interval: a full disk may have space again, or rows may have been deleted. */
const REST_MS = 2_000;
/** Target duration of a step, which blocks the event loop. */
const STEP_MS = 3;
const DUTY_SHARE = 0.1;
const PAUSE_MIN_MS = 10;
const PAGES_MIN = 8;
const PAGES_MAX = 1_024;

/** Returns free pages to the file system in short steps, using at most a tenth of the time. */
export function spaceWorker(
  clock: Clock,
  store: { whenSyncEnded(): Promise<void>; tidy(pages: number, onCommitted: () => void): boolean },
): Worker {
  let pages = PAGES_MIN;
  return {
    name: "space",
    step: async () => {
      await store.whenSyncEnded();
      let startMs = clock.monotonicMs();
      // Keep the commit out of the measurement, or a busy node would always take the smallest steps.
      const isMore = store.tidy(pages, () => {
        startMs = clock.monotonicMs();
      });
      const tookMs = clock.monotonicMs() - startMs;
      pages = nextPages(pages, tookMs);
      return isMore ? Math.max(PAUSE_MIN_MS, dutyPauseMs(tookMs, DUTY_SHARE)) : REST_MS;
    },
  };
}

/** How many pages to move in the next step, given the duration of the last one. */
export function nextPages(pages: number, tookMs: number): number {
  const fitting = Math.floor((pages * STEP_MS) / Math.max(1, tookMs));
  return Math.min(PAGES_MAX, Math.max(PAGES_MIN, Math.min(2 * pages, fitting)));
}
