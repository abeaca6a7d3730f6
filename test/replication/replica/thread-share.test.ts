import { beforeEach, expect, test } from "bun:test";
import { BUSY_SLICE_ROWS, IDLE_AFTER_MS, IDLE_SLICE_ROWS } from "../../../src/core/base/limits.ts";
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

beforeEach(() => {
  clock = new VirtualClock();
  counters = newCounters();
  lateMs = 0;
  const late: Clock = {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs, act) => clock.after(delayMs + lateMs, act),
    endOfTurn: (act) => clock.endOfTurn(act),
  };
  share = new ThreadShare(late, counters);
});

/** Queues slices of `tookMs` all at once. Returns their sizes, and the pause before the last one. */
async function run(
  slices: number,
  tookMs: number,
  meanwhile: () => void = () => undefined,
): Promise<{ rows: number[]; pauseMs: number }> {
  const beganMs: number[] = [];
  let rows: number[] | undefined;
  meanwhile();
  const slice = async (size: number): Promise<number> => {
    beganMs.push(clock.monotonicMs());
    meanwhile();
    await sleep(clock, tookMs);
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
