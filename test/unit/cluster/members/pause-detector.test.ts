import { expect, test } from "bun:test";
import { PauseDetector } from "../../../../src/cluster/members/pause-detector.ts";
import type { MachineClock } from "../../../../src/env/clock.ts";

/** A detector in a process that paused for this long between two steps. Its peers have not responded yet. */
async function after(
  pauseMs: number,
  hasMissed = false,
): Promise<{ asks: boolean; isBehind: boolean }> {
  let nowMs = 0;
  const clock = {
    wallMs: () => nowMs,
    monotonicMs: () => nowMs,
    after: () => ({ cancel: () => undefined }),
  } as unknown as MachineClock;
  const answered = Promise.withResolvers<void>();
  const detector = new PauseDetector(clock, () =>
    nowMs === 0 ? Promise.resolve() : answered.promise,
  );
  const restMs = await detector.step();
  await detector.catchingUp();
  expect(detector.isBehind).toBe(false);
  nowMs = restMs + pauseMs;
  if (hasMissed) detector.missed();
  const asks = detector.catchingUp() !== null;
  return { asks, isBehind: detector.isBehind };
}

/** The times at which a catch-up begins, while requests come this often and no timer runs. */
async function catchUps(gapsMs: readonly number[]): Promise<number[]> {
  let nowMs = 0;
  const clock = {
    wallMs: () => nowMs,
    monotonicMs: () => nowMs,
    after: () => ({ cancel: () => undefined }),
  } as unknown as MachineClock;
  const times: number[] = [];
  const detector = new PauseDetector(clock, () => Promise.resolve(void times.push(nowMs)));
  await detector.step();
  for (const gapMs of gapsMs) {
    nowMs += gapMs;
    await detector.catchingUp();
  }
  return times.slice(1);
}

test("a long turn with requests is no pause, unless it has a gap or never ends", async () => {
  const busy = new Array<number>(10).fill(300);
  expect(await catchUps(busy)).toEqual([]);
  expect(await catchUps([...busy, 1_500])).toEqual([4_500]);
  expect(await catchUps([...busy, ...busy])).toEqual([5_100]);
});

test("any pause starts a catch-up, but only a long one sets isBehind", async () => {
  expect(await after(100)).toEqual({ asks: false, isBehind: false });
  expect(await after(600)).toEqual({ asks: true, isBehind: false });
  expect(await after(1_500)).toEqual({ asks: true, isBehind: true });
});

test("a missed change starts a catch-up, but sets isBehind only with a long pause", async () => {
  expect(await after(0, true)).toEqual({ asks: true, isBehind: false });
  expect(await after(1_500, true)).toEqual({ asks: true, isBehind: true });
});
