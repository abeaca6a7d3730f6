import type { Clock } from "../env/clock.ts";
import type { Worker } from "../env/worker.ts";

/** While there is nothing to do: a full disk may have room again, and rows may have gone. */
const REST_MS = 2_000;
/** What a step is to take. It holds up everything else. */
const STEP_MS = 3;
const PAUSE_MIN_MS = 10;
const PAGES_MIN = 8;
const PAGES_MAX = 1_024;

/** Gives room back to the disk in short steps, a tenth of the time at most. */
export function spaceWorker(
  clock: Clock,
  store: { endTurn(): void; tidy(pages: number): boolean },
): Worker {
  let pages = PAGES_MIN;
  return {
    name: "space",
    step: () => {
      // That sync is not of this work: counted with it, a busy node would take the smallest steps for good.
      store.endTurn();
      const startMs = clock.monotonicMs();
      const isMore = store.tidy(pages);
      const tookMs = clock.monotonicMs() - startMs;
      pages = nextPages(pages, tookMs);
      return Promise.resolve(isMore ? Math.max(PAUSE_MIN_MS, 9 * tookMs) : REST_MS);
    },
  };
}

/** How many pages to move in a step, by what the last one took. */
export function nextPages(pages: number, tookMs: number): number {
  const fitting = Math.floor((pages * STEP_MS) / Math.max(1, tookMs));
  return Math.min(PAGES_MAX, Math.max(PAGES_MIN, Math.min(2 * pages, fitting)));
}
