import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  CLOCK_AHEAD_MAX_MS,
  CLOCK_JUMP_MIN_MS,
  CLOCK_SKEW_TOLERATED_MS,
  STAMP_MAX,
} from "../../../../src/core/base/limits.ts";
import { HybridClock } from "../../../../src/core/records/clock.ts";

function clockAt(startMs: number) {
  const wall = { ms: startMs };
  return { wall, clock: new HybridClock(() => wall.ms) };
}

describe("HybridClock", () => {
  test("follows the wall in whole microseconds", () => {
    const { wall, clock } = clockAt(1_700_000_000_000.123);
    expect(clock.stampAfter()).toBe(1_700_000_000_000_124);
    wall.ms += 5;
    expect(clock.stampAfter()).toBe(1_700_000_000_005_124);
  });

  test("does not go back when the wall does by a little, and rises within one tick", () => {
    const { wall, clock } = clockAt(2000);
    const first = clock.stampAfter();
    wall.ms = 10;
    expect(clock.stampAfter()).toBe(first + 1);
    expect(clock.stampAfter()).toBe(first + 2);
  });

  test("restarts when the wall jumps back, and still stamps above its floors", () => {
    const { wall, clock } = clockAt(10_000);
    const first = clock.stampAfter();
    wall.ms -= CLOCK_JUMP_MIN_MS;
    expect(clock.nowForExpiryMs()).toBe(10_000);
    wall.ms -= 1;
    expect(clock.nowForExpiryMs()).toBe(wall.ms);
    expect(clock.stampAfter()).toBe(wall.ms * 1000 + 1);
    expect(clock.stampAfter(first)).toBe(first + 1);
  });

  test("a stamp is above all its floors, however far ahead they are", () => {
    const { clock } = clockAt(1000);
    const far = 1000 * 1000 + CLOCK_AHEAD_MAX_MS * 1000 * 50;
    expect(clock.stampAfter(5, far)).toBe(far + 1);
    expect(clock.stampAfter(far)).toBe(far + 1);
    const own = clockAt(1000).clock.stampAfter();
    expect(clockAt(1000).clock.stampAfter(own)).toBe(own + 1);
  });

  test("neither a received stamp nor a floor that is more than 60 s ahead of the wall moves the clock", () => {
    for (const meet of [
      (clock: HybridClock) => clock.observe((1001 + CLOCK_AHEAD_MAX_MS) * 1000),
      (clock: HybridClock) => clock.stampAfter(STAMP_MAX - 1),
    ]) {
      const { wall, clock } = clockAt(1000);
      meet(clock);
      expect(clock.nowForExpiryMs()).toBe(1000);
      wall.ms = 200_000;
      expect(clock.stampAfter()).toBe(200_000_001);
    }
  });

  test("judges expiry by what the requester has seen, within the bound, and for that call only", () => {
    const { clock } = clockAt(1_000);
    expect(clock.nowForExpiryMs(1_500_000)).toBe(1_500);
    const boundMs = 1_000 + CLOCK_SKEW_TOLERATED_MS;
    expect(clock.nowForExpiryMs(boundMs * 1000)).toBe(boundMs);
    expect(clock.nowForExpiryMs((boundMs + 1) * 1000)).toBe(1_000);
    expect(clock.nowForExpiryMs()).toBe(1_000);
  });

  test("a stamp beyond the tolerated skew orders later writes, but expires nothing", () => {
    const { clock } = clockAt(1000);
    clock.observe(31_000_000);
    expect([clock.nowForExpiryMs(), clock.nowForStartMs()]).toEqual([1000, 1000]);
    expect(clock.stampAfter()).toBe(31_000_001);
  });

  test("values end by the earlier agreed time, and start at the later", () => {
    const clock = new HybridClock(() => 900_000, {
      agreed: () => ({ passedMs: 1000, startMs: 900_000 }),
      beforeJumpsMs: () => Number.POSITIVE_INFINITY,
      sawFutureStamp: () => undefined,
    });
    clock.stampAfter();
    expect([clock.nowForExpiryMs(), clock.nowForStartMs()]).toEqual([1000, 900_000]);
  });

  test("a received stamp within the bound is followed", () => {
    const { clock } = clockAt(1000);
    clock.observe(1_500_000);
    clock.observe(7);
    expect(clock.stampAfter()).toBe(1_500_001);
  });

  test("at the end of its range it stops rising and stays exact", () => {
    const { clock } = clockAt(1000);
    expect(clock.stampAfter(STAMP_MAX)).toBe(STAMP_MAX);
    expect(clock.stampAfter(STAMP_MAX - 1)).toBe(STAMP_MAX);
  });

  test("expiry is judged by the wall or by what was seen, whichever is later", () => {
    const { wall, clock } = clockAt(1000);
    expect(clock.nowForExpiryMs()).toBe(1000);
    clock.observe(3_000_000);
    expect(clock.nowForExpiryMs()).toBe(3000);
    wall.ms = 5000.5;
    expect(clock.nowForExpiryMs()).toBe(5000.5);
  });

  test("stamps exceed their floors under any walls, and rise strictly unless the wall jumps back", async () => {
    const step = fc.record({
      wallMs: fc.nat(1_000_000),
      seen: fc.nat(1_000_000_000),
      floor: fc.nat(1_000_000_000),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        const { wall, clock } = clockAt(0);
        let last = 0;
        let highestMs = 0;
        for (const { wallMs, seen, floor } of steps) {
          wall.ms = wallMs;
          if (wallMs < highestMs - CLOCK_JUMP_MIN_MS) [last, highestMs] = [0, 0];
          highestMs = Math.max(highestMs, wallMs);
          clock.observe(seen);
          expect(clock.stampAfter(floor)).toBeGreaterThan(floor);
          const stamp = clock.stampAfter();
          expect(Number.isSafeInteger(stamp)).toBe(true);
          expect(stamp).toBeGreaterThan(last);
          last = stamp;
        }
      }),
      { numRuns: 200 },
    );
  });
});
