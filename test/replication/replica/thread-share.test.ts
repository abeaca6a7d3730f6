import { beforeEach, expect, test } from "bun:test";
import {
  BUSY_SLICE_MS,
  BUSY_SLICE_ROWS,
  IDLE_AFTER_MS,
  IDLE_SLICE_ROWS,
} from "../../../src/core/base/limits.ts";
import type { Clock } from "../../../src/env/clock.ts";
import { sleep } from "../../../src/env/worker.ts";
import { type Counters, newCounters } from "../../../src/replication/replica/counters.ts";
import { ThreadShare } from "../../../src/replication/replica/thread-share.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

let clock: VirtualClock;
let counters: Counters;
let share: ThreadShare;
/** How late the scheduler's timers fire. */
let lateMs: number;
/** The time that slices have spent on the thread, during which the virtual clock stands still. */
let workedMs: number;
let isCopying: boolean;
let hasClientsElsewhere: boolean;

const nowMs = (): number => clock.monotonicMs() + workedMs;

beforeEach(() => {
  clock = new VirtualClock();
  counters = newCounters();
  lateMs = 0;
  workedMs = 0;
  isCopying = false;
  hasClientsElsewhere = false;
  const late: Clock = {
    wallMs: () => clock.wallMs(),
    monotonicMs: nowMs,
    after: (delayMs, act) => clock.after(delayMs + lateMs, act),
    endOfTurn: (act) => clock.endOfTurn(act),
  };
  share = new ThreadShare(late, counters, {
    isCopying: () => isCopying,
    hasClientsElsewhere: () => hasClientsElsewhere,
  });
});

/**
 * Queues slices all at once. Each works for `tookMs`, and then waits `fsyncMs` for the disk. Returns their sizes, and
 * how long the thread was free before the last one.
 */
async function run(
  slices: number,
  tookMs: number,
  meanwhile: () => void = () => undefined,
  fsyncMs = 0,
): Promise<{ rows: number[]; pauseMs: number }> {
  const beganMs: number[] = [];
  let rows: number[] | undefined;
  meanwhile();
  const slice = async (size: number): Promise<number> => {
    beganMs.push(nowMs());
    meanwhile();
    workedMs += tookMs;
    if (fsyncMs > 0) await sleep(clock, fsyncMs);
    return size;
  };
  void Promise.all(Array.from({ length: slices }, () => share.run(slice))).then((sizes) => {
    rows = [...new Set(sizes)];
  });
  await clock.runUntil(() => rows !== undefined, 600_000, "the slices");
  const gapMs = (beganMs.at(-1) ?? 0) - (beganMs.at(-2) ?? 0);
  return { rows: rows ?? [], pauseMs: Math.round(gapMs - tookMs - lateMs) };
}

const request = (): void => void counters.gets++;

test("without clients, large slices follow each other at once", async () => {
  expect(await run(3, 20)).toEqual({ rows: [IDLE_SLICE_ROWS], pauseMs: 0 });
});

test.each(["gets", "puts", "lists", "replicaReads", "replicaWrites"] as const)(
  "while there are %s, slices are small and take half of the time",
  async (kind) => {
    const ran = await run(3, 3, () => void counters[kind]++);
    expect(ran).toEqual({ rows: [BUSY_SLICE_ROWS], pauseMs: 3 });
  },
);

test("while only other members have clients, slices are small and follow each other at once", async () => {
  hasClientsElsewhere = true;
  expect(await run(3, 3)).toEqual({ rows: [BUSY_SLICE_ROWS], pauseMs: 0 });
});

test.each([
  ["a small slice ends when its time is up", true, BUSY_SLICE_MS / 8, [8, 6]],
  ["a small slice takes four rows however long they last", true, 50, [4, 4, 4, 2]],
  ["a small slice of cheap rows ends by their number", true, 0, [BUSY_SLICE_ROWS, 2]],
  ["a large slice does not end by time", false, 50, [14]],
])("%s", async (_, isSmall, rowMs, sizes) => {
  hasClientsElsewhere = isSmall;
  const items = Array.from({ length: 14 }, (_, i) => i);
  const slices: number[][] = [];
  void share.inTimedSlices(items, (slice, taken) => {
    const seen: number[] = [];
    for (const item of slice) {
      seen.push(item);
      workedMs += rowMs;
    }
    slices.push(seen);
    expect(taken()).toBe(slices.flat().length);
  });
  await clock.run(1_000);
  expect(slices.map(({ length }) => length)).toEqual(sizes);
  expect(slices.flat()).toEqual(items);
});

test("full speed returns a second after the last request", async () => {
  await run(3, 3, request);
  expect((await run(2, 3)).rows).toEqual([BUSY_SLICE_ROWS]);
  await clock.run(clock.monotonicMs() + IDLE_AFTER_MS);
  expect((await run(2, 3)).rows).toEqual([IDLE_SLICE_ROWS]);
});

test("late wake-ups lower the share to its minimum, and punctual ones restore it", async () => {
  lateMs = 20;
  expect((await run(100, 2, request)).pauseMs).toBe(18);
  lateMs = 0;
  expect((await run(400, 2, request)).pauseMs).toBe(2);
});

test("the minimum share is higher while a rebalance copies, and only then", async () => {
  lateMs = 20;
  await run(100, 3, request);
  expect(share.share).toBe(0.1);
  isCopying = true;
  expect(share.share).toBe(0.3);
  expect((await run(100, 3, request)).pauseMs).toBe(7);
  isCopying = false;
  expect((await run(100, 3, request)).pauseMs).toBe(27);
});

test("waiting for an fsync is not charged, and counts towards the pause", async () => {
  expect((await run(3, 6, request, 4)).pauseMs).toBe(6);
  expect((await run(3, 2, request, 8)).pauseMs).toBe(8);
});

test("the commit at the end of a slice's turn is charged", async () => {
  const commit = (): void => {
    request();
    clock.endOfTurn(() => {
      workedMs += 4;
    });
  };
  // The commit itself, and a pause as long as the slice with its commit.
  expect((await run(3, 1, commit)).pauseMs).toBe(4 + 5);
});

test("urgency raises the minimum share, but not above the maximum", async () => {
  lateMs = 20;
  share.setUrgency(2);
  expect((await run(100, 2, request)).pauseMs).toBe(8);
  share.setUrgency(100);
  expect((await run(10, 2, request)).pauseMs).toBe(2);
});

test("a slice that was delayed for long does not stall the others", async () => {
  expect((await run(2, 500, request)).pauseMs).toBe(10);
});

test("a slice that fails does not stall the others", async () => {
  const failed = share.run(() => Promise.reject(new Error("full"))).catch(String);
  expect((await run(1, 1)).rows).toEqual([IDLE_SLICE_ROWS]);
  expect(await failed).toBe("Error: full");
});

test("large values are throttled only while there are clients", () => {
  share.largeValues.used(2 ** 30);
  expect(share.largeValues.isThrottled).toBe(false);
  request();
  share.largeValues.used(2 ** 30);
  expect(share.largeValues.isThrottled).toBe(true);
});
