import { expect, test } from "bun:test";
import { nextPages, spaceWorker } from "../../src/storage/space-worker.ts";
import { TurnClock } from "../support/store-bench.ts";

test("a step takes as many pages as fit into its time, and never many more than the last one", () => {
  expect(nextPages(64, 1)).toBe(128);
  expect(nextPages(64, 3)).toBe(64);
  expect(nextPages(64, 12)).toBe(16);
  expect(nextPages(64, 10_000)).toBe(8);
  expect(nextPages(1_024, 0)).toBe(1_024);
});

test("releases space for a tenth of the time, and polls every few seconds", async () => {
  const clock = new TurnClock();
  let isMore = true;
  const asked: number[] = [];
  const worker = spaceWorker(clock, {
    whenSyncEnded: () => Promise.resolve(),
    tidy: (pages, onCommitted) => {
      clock.nowMs += 1_000;
      onCommitted();
      asked.push(pages);
      clock.nowMs += asked.length === 1 ? 2 : 30;
      return isMore;
    },
  });
  expect(await worker.step()).toBe(18);
  expect(await worker.step()).toBe(270);
  isMore = false;
  expect(await worker.step()).toBe(2_000);
  // Committing other writes does not count towards the step's duration.
  expect(asked).toEqual([8, 12, 8]);
});
