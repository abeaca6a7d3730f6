import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { HeardClocks } from "../../../../src/cluster/time/heard-clocks.ts";
import { CLOCK_SAMPLE_LIFE_MS } from "../../../../src/cluster/time/time-limits.ts";
import { type NodeId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { votesOf } from "../../../support/clock-votes.ts";

const HOUR_MS = 3_600_000;
/** The true time at monotonic time zero. */
const TRUE_MS = 1_800_000_000_000;

const peerOf = (index: number): NodeId => parseNodeId(index.toString(16).padStart(32, "a"));

/** Samples each peer once. All times are errors against the true time. */
function hear(
  clocks: HeardClocks,
  ownMs: number,
  peersMs: readonly number[],
  marginMs = 0,
  takenMs = 0,
): HeardClocks {
  for (const [index, errorMs] of peersMs.entries()) {
    const atMs = TRUE_MS + errorMs;
    clocks.add(
      peerOf(index),
      { lowMs: atMs - marginMs, highMs: atMs + marginMs, takenMs },
      TRUE_MS + ownMs,
    );
  }
  return clocks;
}

function errorsOf(clocks: HeardClocks, ownMs: number, nowMs = 0): readonly number[] | null {
  const time = clocks.agreed(TRUE_MS + nowMs + ownMs, nowMs);
  return time && [time.passedMs - TRUE_MS - nowMs, time.startMs - TRUE_MS - nowMs];
}

const agreed = (ownMs: number, peersMs: readonly number[], marginMs = 0) =>
  errorsOf(hear(new HeardClocks(votesOf()), ownMs, peersMs, marginMs), ownMs);

describe("the agreed time", () => {
  test("is unknown without a sample, and once the last one has expired", () => {
    expect(agreed(0, [])).toBeNull();
    const clocks = hear(new HeardClocks(votesOf()), 0, [0]);
    expect(errorsOf(clocks, 0, CLOCK_SAMPLE_LIFE_MS)).toEqual([0, 0]);
    expect(errorsOf(clocks, 0, CLOCK_SAMPLE_LIFE_MS + 1)).toBeNull();
  });

  test("is the local clock where the samples allow that, and else the safe ends of the median", () => {
    expect(agreed(30, [0, HOUR_MS], 40)).toEqual([30, 30]);
    expect(agreed(2_000, [0, 0], 40)).toEqual([-40, 40]);
    expect(agreed(-HOUR_MS, [0, 0], 40)).toEqual([-40, 40]);
  });

  test("spans both clocks of two nodes that have never agreed", () => {
    expect(agreed(2 * HOUR_MS, [0])).toEqual([0, 2 * HOUR_MS]);
    expect(agreed(0, [-HOUR_MS])).toEqual([-HOUR_MS, 0]);
  });

  test("stays with the last majority when one of two clocks leaves it, for as long as that lasts", () => {
    for (const [ownMs, peerMs] of [
      [HOUR_MS, 0],
      [-HOUR_MS, 0],
      [0, HOUR_MS],
      [0, -HOUR_MS],
    ] as const) {
      const clocks = hear(new HeardClocks(votesOf()), 0, [0]);
      hear(clocks, ownMs, [peerMs], 0, 100 * HOUR_MS);
      expect(errorsOf(clocks, ownMs, 100 * HOUR_MS)).toEqual([0, 0]);
    }
  });

  test("does not follow one of two clocks that drifts away", () => {
    for (const stepMs of [-4_000, -100, 100, 4_000]) {
      for (const isOwn of [false, true]) {
        const clocks = new HeardClocks(votesOf());
        for (let errorMs = 0; Math.abs(errorMs) <= 60_000; errorMs += stepMs) {
          const [ownMs, peerMs] = isOwn ? [errorMs, 0] : [0, errorMs];
          const [passedMs = 1, startMs = -1] = errorsOf(hear(clocks, ownMs, [peerMs]), ownMs) ?? [];
          expect([errorMs, passedMs <= 0, startMs >= 0]).toEqual([errorMs, true, true]);
        }
      }
    }
  });

  test("does not remember a median that no majority has shown", () => {
    const clocks = new HeardClocks(votesOf());
    hear(clocks, HOUR_MS, [0, 2 * HOUR_MS]);
    expect(errorsOf(clocks, HOUR_MS)).toEqual([HOUR_MS, HOUR_MS]);
    hear(clocks, HOUR_MS, [0], 0, CLOCK_SAMPLE_LIFE_MS + 1);
    expect(errorsOf(clocks, HOUR_MS, CLOCK_SAMPLE_LIFE_MS + 1)).toEqual([0, HOUR_MS]);
  });

  test("encloses the true time while at most half of the clocks are wrong", async () => {
    const errorMs = fc.integer({ min: -48 * HOUR_MS, max: 48 * HOUR_MS });
    await fc.assert(
      fc.property(
        fc.array(errorMs, { minLength: 1, maxLength: 4 }),
        fc.nat(2),
        fc.boolean(),
        (wrong, more, isOwnWrong) => {
          const right = Array.from({ length: wrong.length + more }, () => 0);
          const [ownMs = 0, ...peersMs] = isOwnWrong
            ? [wrong[0] ?? 0, ...right, ...wrong.slice(1)]
            : [...right, ...wrong];
          const [passedMs = 1, startMs = -1] = agreed(ownMs, peersMs) ?? [];
          expect([passedMs <= 0, startMs >= 0]).toEqual([true, true]);
          if (more > 0) expect([passedMs, startMs]).toEqual([0, 0]);
        },
      ),
    );
  });
});
