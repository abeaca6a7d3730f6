import { expect, test } from "bun:test";
import { FsyncTimes } from "../../../src/node/fsync-times.ts";

function setUp() {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const times = new FsyncTimes(clock);
  /** Runs `count` fsyncs, one every `everyMs` or back to back. */
  const sync = (count: number, durationMs: number, everyMs = 1_000): void => {
    for (let done = 0; done < count; done++) {
      clock.nowMs += Math.max(durationMs, everyMs);
      times.record(durationMs);
    }
  };
  return { clock, times, sync };
}

test("the histogram counts each fsync in seconds, in the first bucket that holds it", () => {
  const { times, sync } = setUp();
  for (const durationMs of [0.25, 300, 500, 11_199.75]) sync(1, durationMs);
  expect(times.histogram()).toMatchObject({
    name: "gyre_fsync_duration_seconds",
    value: 12,
    counts: [1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 1],
  });
});

test("there is a figure once five seconds have had an fsync", () => {
  const { times, sync } = setUp();
  sync(400, 2, 10);
  expect(times.typicalMs(0)).toBeNull();
  sync(1, 2);
  expect(times.typicalMs(0)).toBe(2);
});

test.each([1, 200, 1_000])(
  "a change shows within ten seconds, at one fsync per %i ms",
  (everyMs) => {
    const { times, sync } = setUp();
    sync(20_000 / everyMs, 1, everyMs);
    sync(10_000 / Math.max(250, everyMs), 250, everyMs);
    expect(times.typicalMs(0)).toBe(250);
    sync(10_000 / everyMs, 1, everyMs);
    expect(times.typicalMs(0)).toBe(1);
  },
);

test.each([0, 1, 2, 3, 15])("one outlier after %i fast fsyncs is never the figure", (count) => {
  const { times, sync } = setUp();
  sync(count, 1);
  sync(1, 30_000);
  expect(times.typicalMs(0)).toBe(count < 3 ? null : 1);
});

test("a node that has been idle for a minute has no figure", () => {
  const { clock, times, sync } = setUp();
  sync(15, 300);
  clock.nowMs += 50_000;
  expect(times.typicalMs(0)).toBe(300);
  clock.nowMs += 10_000;
  expect(times.typicalMs(0)).toBeNull();
});

test("an fsync that hangs becomes the figure before it ends", () => {
  const { clock, times, sync } = setUp();
  expect([times.typicalMs(4_999), times.typicalMs(5_000)]).toEqual([null, 5_000]);
  sync(15, 1);
  expect([times.typicalMs(7_999), times.typicalMs(8_000)]).toEqual([1, 8_000]);
  clock.nowMs += 3_600_000;
  expect(times.typicalMs(3_600_000)).toBe(3_600_000);
});

test("a disk that completes only three fsyncs a minute has a figure between them", () => {
  const { times, sync } = setUp();
  sync(3, 20_000);
  expect(times.typicalMs(0)).toBe(20_000);
});
