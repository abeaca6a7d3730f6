import { expect, test } from "bun:test";
import { spaceWorker } from "../../../src/storage/space-worker.ts";
import { eagerScheduler, TurnClock } from "../../support/store-bench.ts";

test("releases as many pages as fit into a slice, and then polls every few seconds", async () => {
  const clock = new TurnClock();
  const scheduler = eagerScheduler(clock);
  const asked: number[] = [];
  const worker = spaceWorker(scheduler, {
    whenSyncEnded: async () => {
      clock.nowMs += 1_000;
    },
    isErasureLate: () => false,
    isRenewing: () => false,
    tidy: (pages) => {
      clock.nowMs += pages / 8;
      return asked.push(pages) < 2;
    },
  });
  expect([await worker.step(), await worker.step()]).toEqual([1, 2_000]);
  expect(asked).toEqual([256, 64]);
  // The waits for the fsync do not count.
  expect(scheduler.spentMs.get("space")).toBe(40);
});

test.each(["renewal", "late erasure", "neither"])(
  "only a renewal or a late erasure raises the share of the thread: %s",
  async (state) => {
    const scheduler = eagerScheduler(new TurnClock());
    let notes = 0;
    scheduler.noteBehind = () => void notes++;
    const whenSyncEnded = () => Promise.resolve();
    await spaceWorker(scheduler, {
      whenSyncEnded,
      tidy: () => true,
      isErasureLate: () => state === "late erasure",
      isRenewing: () => state === "renewal",
    }).step();
    expect(notes).toBe(Number(state !== "neither"));
  },
);
