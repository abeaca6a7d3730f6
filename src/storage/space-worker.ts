import type { Scheduler } from "../env/scheduler.ts";
import type { Worker } from "../env/worker.ts";

/** Idle poll interval: a full disk may have space again, or rows may have been deleted. */
const REST_MS = 2_000;
/** A step does nothing while commits wait for an fsync, so the next one must not follow at once. */
const RETRY_MS = 1;

/** Returns free pages to the file system, and erases what old values have left behind. */
export function spaceWorker(
  scheduler: Scheduler,
  store: {
    whenSyncEnded(): Promise<void>;
    tidy(pages: number): boolean;
    isRenewing(): boolean;
    isErasureLate(): boolean;
  },
): Worker {
  return {
    name: "space",
    step: async () => {
      if (store.isRenewing() || store.isErasureLate()) scheduler.noteBehind();
      await scheduler.turn("space");
      await store.whenSyncEnded();
      return scheduler.runNow("space", (pages) => store.tidy(pages)) ? RETRY_MS : REST_MS;
    },
  };
}
