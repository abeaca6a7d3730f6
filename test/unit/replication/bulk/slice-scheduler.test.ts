import { describe, expect, test } from "bun:test";
import {
  SLICE_BYTES,
  SLICE_OPERATION_BYTES,
  SLICE_STUCK_MS,
  SLICE_WAIT_MS,
  SLICE_WINDOW_BYTES_MAX,
} from "../../../../src/core/base/limits.ts";
import { SliceScheduler } from "../../../../src/replication/bulk/slice-scheduler.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

/** Four operations of this size fill a slice. */
const QUARTER_BYTES = SLICE_BYTES / 4 - SLICE_OPERATION_BYTES;

function setUp(distanceMs = 0) {
  const clock = new VirtualClock();
  const scheduler = new SliceScheduler(clock, {
    mustYield: () => false,
    distanceMs: () => distanceMs,
  });
  const started: { readonly name: string; readonly end: () => void }[] = [];
  const skipped: number[] = [];
  const run = (name: string, count: number, bytes = QUARTER_BYTES, timeoutMs = 60_000) =>
    scheduler.run({
      caller: { namespace: name === "quiet" ? name : "default", tokenId: null },
      count,
      timeoutMs,
      bytesOf: () => bytes,
      start: () => new Promise((end) => started.push({ name, end })),
      skip: (index) => void skipped.push(index),
    });
  return { clock, started, skipped, run };
}

describe("the slice scheduler", () => {
  test("keeps two slices in flight, and starts another when most of one has ended", async () => {
    const { clock, started, run } = setUp();
    void run("a", 100);
    await clock.run(1);
    for (const { end } of started.slice(0, 2)) end();
    await clock.run(2);
    expect(started).toHaveLength(8);
    started[2]?.end();
    await clock.run(3);
    expect(started).toHaveLength(12);
  });

  test("starts an operation that is larger than a slice", async () => {
    const { clock, started, run } = setUp();
    void run("a", 3, 2 * SLICE_WINDOW_BYTES_MAX);
    await clock.run(1);
    expect(started).toHaveLength(1);
  });

  test("fills the distance up to the upper limit, which stuck operations do not hold for long", async () => {
    const { clock, started, run } = setUp(1_000);
    const most = (4 * SLICE_WINDOW_BYTES_MAX) / SLICE_BYTES;
    void run("a", 1_000);
    await clock.run(SLICE_WAIT_MS + 3_000);
    expect(started).toHaveLength(most);
    await clock.run(SLICE_WAIT_MS + 3_000 + SLICE_STUCK_MS);
    expect(started).toHaveLength(2 * most);
  });

  test("serves batches in turns", async () => {
    const { clock, started, run } = setUp(1_000);
    void run("a", 12);
    void run("b", 6);
    await clock.run(1);
    expect(started.map(({ name }) => name).join("")).toBe("aaaabbbbaaaabbaaaa");
  });

  test("gives a namespace with one batch as many slices as one with many", async () => {
    const { clock, started, run } = setUp();
    for (let n = 0; n < 20; n++) void run("loud", 100);
    void run("quiet", 100);
    for (let at = 0; at < 80; at++) {
      await clock.run(at + 1);
      started[at]?.end();
    }
    expect(started.slice(0, 80).filter(({ name }) => name === "quiet")).toHaveLength(40);
  });

  test("skips what has not started by the timeout, and waits for the rest", async () => {
    const { clock, started, skipped, run } = setUp();
    const done = run("a", 10, QUARTER_BYTES, 100);
    await clock.run(100);
    expect(skipped).toEqual([8, 9]);
    for (const { end } of started) end();
    await done;
    await clock.run(200);
    expect(started).toHaveLength(8);
  });
});
