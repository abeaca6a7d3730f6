import { expect, test } from "bun:test";
import { ThreadShare } from "../../../src/replication/anti-entropy/thread-share.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

/** When three callers go on that ask at once, after pieces of work that took so long. */
async function turnsMs(share: number, ...piecesMs: number[]): Promise<number[]> {
  const clock = new VirtualClock();
  const thread = new ThreadShare(clock, 1);
  thread.setShare(share);
  const nowMs = clock.monotonicMs();
  for (const pieceMs of piecesMs) thread.spentSince(nowMs - pieceMs);
  const turns = [1, 2, 3].map(() => thread.turn().then(() => clock.monotonicMs() - nowMs));
  await clock.run(nowMs + 60_000);
  return Promise.all(turns);
}

// All that waited went on at once, and a get stood behind twelve commits.
test("with a tenth of the thread, pieces of work are ten times as far apart as they take", async () => {
  expect(await turnsMs(0.1)).toEqual([0, 0, 0]);
  expect(await turnsMs(0.1, 3)).toEqual([0, 30, 60]);
  expect(await turnsMs(0.5, 3, 7)).toEqual([0, 8, 16]);
});

test("turns come up to four times as far apart while they are late, and as before once they are punctual", async () => {
  const clock = new VirtualClock();
  let lateMs = 5;
  const thread = new ThreadShare(
    {
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, act) => clock.after(delayMs + lateMs, act),
      endOfTurn: (act) => clock.endOfTurn(act),
    },
    0.1,
  );
  thread.spentSince(clock.monotonicMs() - 2);
  const lastGapMs = async (turns: number): Promise<number> => {
    const atMs: number[] = [];
    void (async () => {
      while (atMs.length < turns) atMs.push(await thread.turn().then(() => clock.monotonicMs()));
    })();
    await clock.run(clock.monotonicMs() + 60_000);
    return Math.round((atMs.at(-1) ?? 0) - (atMs.at(-2) ?? 0));
  };
  expect(await lastGapMs(10)).toBe(80);
  lateMs = 0;
  expect(await lastGapMs(200)).toBe(20);
});

test("a piece of work that stood behind others for long does not stop the worker", async () => {
  expect(await turnsMs(0.1, 5_000)).toEqual([0, 100, 200]);
});
