import { describe, expect, test } from "bun:test";
import { NO_POSITION } from "../../../../src/core/collections/roster.ts";
import { WakefulClock } from "../../../../src/env/wakeful-clock.ts";
import { Deadlines, type Waiting } from "../../../../src/replication/replica/deadlines.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

class Waiter implements Waiting {
  position = NO_POSITION;
  dueMs: number;
  readonly #periodMs: number;
  readonly ticksMs: number[] = [];

  constructor(dueMs: number, periodMs = Number.POSITIVE_INFINITY) {
    this.dueMs = dueMs;
    this.#periodMs = periodMs;
  }

  tick(nowMs: number): void {
    this.ticksMs.push(nowMs);
    this.dueMs += this.#periodMs;
  }
}

describe("deadlines", () => {
  test("calls each entry when it is due, and none earlier", async () => {
    const clock = new VirtualClock();
    const deadlines = new Deadlines(clock);
    const [soon, late] = [new Waiter(100), new Waiter(700)];
    deadlines.add(late);
    deadlines.add(soon);
    await clock.run(2_000);
    expect(soon.ticksMs.join()).toBe("100");
    expect(late.ticksMs.join()).toBe("700");
  });

  test("notices an earlier deadline when notified, unless the entry no longer waits", async () => {
    const clock = new VirtualClock();
    const deadlines = new Deadlines(clock);
    const [told, gone] = [new Waiter(900), new Waiter(900)];
    deadlines.add(told);
    deadlines.add(gone);
    deadlines.delete(gone);
    told.dueMs = 50;
    gone.dueMs = 50;
    deadlines.hasten(told);
    deadlines.hasten(gone);
    await clock.run(2_000);
    expect(told.ticksMs.join()).toBe("50");
    expect(gone.ticksMs.join()).toBe("");
  });

  test("an entry that stays due is called every 20 ms, not in a loop", async () => {
    const clock = new VirtualClock();
    const deadlines = new Deadlines(clock);
    const stuck = new Waiter(10, 0);
    deadlines.add(stuck);
    await clock.run(60);
    expect(stuck.ticksMs.join()).toBe("10,30,50");
  });

  test("an entry that adds itself again when it is called is not called in a loop either", async () => {
    const clock = new VirtualClock();
    const deadlines = new Deadlines(clock);
    const ticksMs: number[] = [];
    const tick = (nowMs: number): void => {
      if (ticksMs.push(nowMs) < 10) deadlines.add(eager);
    };
    const eager = { position: NO_POSITION, dueMs: 10, tick };
    deadlines.add(eager);
    await clock.run(60);
    expect(ticksMs.join()).toBe("10,30,50");
  });

  test("what fell due while the machine slept is noticed within a second of waking", async () => {
    const clock = new VirtualClock();
    const machine = clock.clockFor();
    const wakeful = new WakefulClock(machine);
    const deadlines = new Deadlines(wakeful);
    const read = new Waiter(30_000);
    deadlines.add(read);
    await clock.run(1_500);
    // The monotonic clock stood still meanwhile.
    machine.jump(3_600_000);
    await clock.run(2_500);
    expect(read.ticksMs.length).toBe(1);
  });
});
