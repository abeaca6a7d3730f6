import { beforeEach, expect, test } from "bun:test";
import type { Clock } from "../../../src/env/clock.ts";
import { LAG, Scheduler, type Work } from "../../../src/env/scheduler.ts";
import { nextTurn, startWorker } from "../../../src/env/worker.ts";
import { recordingLogger } from "../../support/store-bench.ts";

/** An event loop on which work takes time. */
class Loop implements Clock {
  nowMs = 0;
  turns = 0;
  requests = 0;
  timers: { readonly atMs: number; readonly act: () => void }[] = [];
  ends: (() => void)[] = [];

  wallMs = (): number => this.nowMs;
  monotonicMs = (): number => this.nowMs;
  endOfTurn = (act: () => void): void => void this.ends.push(act);
  after: Clock["after"] = (delayMs, act) => {
    this.timers.push({ atMs: this.nowMs + Math.max(1, delayMs), act });
    return { cancel: () => undefined };
  };

  /** A request of `requestMs` arrives in the first turn after each `everyMs`. */
  async run(forMs: number, everyMs = Infinity, requestMs = 1): Promise<void> {
    const endMs = this.nowMs + forMs;
    for (let dueMs = this.nowMs + everyMs; this.nowMs < endMs; this.turns++) {
      const wakeMs = Math.min(endMs, dueMs, ...this.timers.map(({ atMs }) => atMs));
      this.nowMs = Math.max(this.nowMs + 0.01, this.ends.length === 0 ? wakeMs : 0);
      if (this.nowMs >= dueMs) {
        this.requests++;
        this.nowMs += requestMs;
        dueMs += everyMs;
      }
      const due = this.timers.filter(({ atMs }) => atMs <= this.nowMs);
      this.timers = this.timers.filter((timer) => !due.includes(timer));
      for (const { act } of due) act();
      for (const act of this.ends.splice(0)) act();
      for (let beforeMs = -1; beforeMs !== this.nowMs;) {
        beforeMs = this.nowMs;
        for (let job = 0; job < 20; job++) await undefined;
      }
    }
  }
}

const RUN_MS = 4_000;
let loop: Loop;
let scheduler: Scheduler;
let slicesMs: number[];

beforeEach(() => {
  loop = new Loop();
  scheduler = new Scheduler(loop, () => loop.requests);
  slicesMs = [];
});

/** Starts a worker that never runs out of rows. Each slice then waits `fsyncTurns`. */
function endless(work: Work, rowMs = 0.05, fsyncTurns = 0): void {
  const slice = async (rows: number): Promise<number> => {
    loop.nowMs += rows * rowMs;
    slicesMs.push(rows * rowMs);
    for (let turn = 0; turn < fsyncTurns; turn++) await nextTurn(loop);
    return 0;
  };
  startWorker(loop, recordingLogger(), { name: work, step: () => scheduler.run(work, slice) }, 0);
}

function expectShare(works: readonly Work[], percent: number): void {
  const spentMs = works.reduce((sum, work) => sum + (scheduler.spentMs.get(work) ?? 0), 0);
  expect(Math.abs((100 * spentMs) / loop.nowMs - percent)).toBeLessThan(2);
}

test.each(["trees", "scrub"] as const)(
  "without clients, %s gets the whole thread",
  async (work) => {
    endless(work);
    await loop.run(RUN_MS);
    expectShare([work], 100);
  },
);

test("urgent work gets all the time that requests leave", async () => {
  endless("trees");
  await loop.run(RUN_MS, 10);
  expectShare(["trees"], 90);
});

/** The thread waits for a core half of the time, until `untilMs`. */
function fillCores(untilMs = Infinity, countCoordinated = () => 0): void {
  const coreWaitMs = (): number => Math.min(loop.nowMs, untilMs) / 2;
  scheduler = new Scheduler(loop, () => loop.requests, { coreWaitMs, countCoordinated });
}

test("beside few requests and full cores, urgent work gets a fifth and leaves the core meanwhile", async () => {
  fillCores();
  endless("receive-rows");
  await loop.run(2 * RUN_MS, 50);
  expectShare(["receive-rows"], 20);
  expect(loop.turns).toBeLessThan(RUN_MS);
});

test.each([
  ["few requests", 50, 1],
  ["saturation", 0, 1],
  ["long turns", 0, 20],
])("both classes keep their shares of full cores beside %s", async (_, everyMs, requestMs) => {
  fillCores();
  endless("reaper");
  endless("recovery");
  await loop.run(2 * RUN_MS, everyMs, requestMs);
  expectShare(["reaper"], 10);
  expectShare(["recovery"], 20);
});

test.each([
  ["does not yield to writes that may be its own", () => 0, 90],
  ["yields to the requests that the node coordinates", () => loop.requests, 20],
])("on full cores, a restore %s", async (_, countCoordinated, percent) => {
  fillCores(Infinity, countCoordinated);
  endless("restore");
  await loop.run(2 * RUN_MS, 10);
  expectShare(["restore"], percent);
});

test("without clients, urgent work does not yield to full cores", async () => {
  fillCores();
  endless("recovery");
  await loop.run(RUN_MS);
  expectShare(["recovery"], 100);
});

test.each([
  ["the clients have left", Infinity, Infinity, 100],
  ["the cores are free", 1_000, 10, 90],
])("urgent work stops yielding once %s", async (_, fullUntilMs, everyMs, percent) => {
  fillCores(fullUntilMs);
  endless("recovery");
  await loop.run(1_000, 10);
  expect(scheduler.isYielding).toBe(true);
  await loop.run(1_200, everyMs);
  scheduler.spentMs.clear();
  await loop.run(1_000, everyMs);
  expect((scheduler.spentMs.get("recovery") ?? 0) / 10).toBeGreaterThan(percent - 2);
});

test.each([0.5, 5, 20])("urgent work keeps a fifth beside endless turns of %d ms", async (ms) => {
  endless("receive-rows", 0.05, 2);
  await loop.run(RUN_MS, 0, ms);
  expectShare(["receive-rows"], 20);
});

test.each([
  ["few requests", 50],
  ["saturation", 0],
])("all housekeeping together gets a tenth beside %s", async (_, everyMs) => {
  loop.requests++;
  endless("scrub");
  endless("reaper");
  await loop.run(RUN_MS, everyMs);
  expectShare(["scrub"], 5);
  expectShare(["scrub", "reaper"], 10);
  expect(loop.turns).toBeLessThan(2 * RUN_MS);
});

test("slices that find only a few rows each still add up to a fifth beside long turns", async () => {
  const shards = async (): Promise<void> => {
    for (;;)
      await scheduler.run("send-rows", () => {
        loop.nowMs += 0.25;
      });
  };
  void shards();
  await loop.run(RUN_MS, 0, 20);
  expectShare(["send-rows"], 20);
});

test("both classes keep their shares under saturation", async () => {
  endless("reaper");
  endless("trees");
  await loop.run(RUN_MS, 0);
  expectShare(["reaper"], 10);
  expectShare(["trees"], 20);
});

test("housekeeping gives way to urgent work without clients too", async () => {
  endless("reaper");
  endless("trees", 0.05, 1);
  await loop.run(RUN_MS);
  expectShare(["reaper"], 10);
});

test.each([1, 50])(
  "outpaced housekeeping gets most of the thread beside turns of %d ms",
  async (ms) => {
    endless("reaper");
    scheduler.noteBehind(LAG.outpaced);
    await loop.run(RUN_MS, 0, ms);
    expect((scheduler.spentMs.get("reaper") ?? 0) / loop.nowMs).toBeGreaterThan(0.6);
  },
);

test("housekeeping gets more while it is behind, and only then", async () => {
  endless("reaper");
  scheduler.noteBehind();
  await loop.run(10_000, 10);
  expectShare(["reaper"], 30);
  await loop.run(10_000, 10);
  expectShare(["reaper"], 20);
});

test.each([
  [2, 40],
  [100, 50],
])("a copy rate of %d times the default gives urgent work %d percent", async (urgency, percent) => {
  scheduler.urgency = urgency;
  endless("trees");
  await loop.run(RUN_MS, 0);
  expectShare(["trees"], percent);
});

test.each([0.02, 0.4])("slices of rows of %d ms take 2 ms until the clients leave", async (ms) => {
  endless("trees", ms);
  await loop.run(1_000, 10);
  expect(slicesMs.at(-1)).toBeCloseTo(2, 0);
  await loop.run(1_100);
  expect(slicesMs.at(-1)).toBeCloseTo(8, 0);
});

test("a slice learns when its time is over", async () => {
  const rows = scheduler.run("scrub", (_, isOver) => {
    let count = 0;
    for (; !isOver(); count++) loop.nowMs += 3;
    return count;
  });
  await loop.run(1);
  expect(await rows).toBe(3);
});

test("a slice that waits or throws holds up no other, and then the node is idle", async () => {
  void scheduler.run("trees", () => new Promise(() => undefined));
  const failed = scheduler.run("trees", () => JSON.parse("")).catch(() => "failed");
  const items = Array.from({ length: 1_000 }, (_, i) => i);
  const seen: number[] = [];
  void scheduler.inSlices("trees", items, (slice, from) => void seen.splice(from, 0, ...slice));
  await loop.run(1_000);
  expect([await failed, seen]).toEqual(["failed", items]);
  expect([loop.ends, loop.timers]).toEqual([[], []]);
});

test("time that was spent outside of slices delays the next ones", async () => {
  const piece = async (): Promise<void> => {
    for (;;) await scheduler.run("scrub", () => scheduler.charge("scrub", 1.5));
  };
  loop.requests++;
  void piece();
  await loop.run(RUN_MS, 10);
  expectShare(["scrub"], 10);
});
