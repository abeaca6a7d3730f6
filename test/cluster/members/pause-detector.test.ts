import { expect, test } from "bun:test";
import { PauseDetector } from "../../../src/cluster/members/pause-detector.ts";
import type { MachineClock } from "../../../src/env/clock.ts";

/** A detector in a process that paused for this long between two steps. Its peers have not responded yet. */
async function after(pauseMs: number): Promise<{ asks: boolean; isBehind: boolean }> {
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
  const asks = detector.catchingUp() !== null;
  return { asks, isBehind: detector.isBehind };
}

test("any pause starts a catch-up, but only a long one sets isBehind", async () => {
  expect(await after(100)).toEqual({ asks: false, isBehind: false });
  expect(await after(600)).toEqual({ asks: true, isBehind: false });
  expect(await after(1_500)).toEqual({ asks: true, isBehind: true });
});
