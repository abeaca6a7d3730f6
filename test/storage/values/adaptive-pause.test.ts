import { describe, expect, test } from "bun:test";
import { Semaphore } from "../../../src/core/collections/semaphore.ts";
import type { Clock } from "../../../src/env/clock.ts";
import { adaptivePause } from "../../../src/storage/values/adaptive-pause.ts";

/** A clock whose timers fire late by the given delay. */
class LateClock implements Clock {
  lateMs = 0;
  #nowMs = 0;
  readonly #timers: { readonly dueMs: number; readonly act: () => void }[] = [];

  wallMs = (): number => this.#nowMs;
  monotonicMs = (): number => this.#nowMs;
  endOfTurn = (): never => {
    throw new Error("it waits for time, not for turns");
  };

  after(delayMs: number, act: () => void): { cancel(): void } {
    this.#timers.push({ dueMs: this.#nowMs + delayMs + this.lateMs, act });
    return { cancel: () => undefined };
  }

  async pass(ms: number): Promise<void> {
    for (const untilMs = this.#nowMs + ms; this.#nowMs < untilMs; this.#nowMs++) {
      for (const timer of this.#timers.splice(0)) {
        if (timer.dueMs <= this.#nowMs) timer.act();
        else this.#timers.push(timer);
      }
      for (let i = 0; i < 8; i++) await null;
    }
  }
}

/** Starts ten at once, and returns how many have run. */
function begin(turns: Semaphore): { done: number } {
  const count = { done: 0 };
  for (let i = 0; i < 10; i++) {
    void turns.take(async () => {
      count.done++;
    });
  }
  return count;
}

describe("the pause between pieces of large values", () => {
  test("lets the next piece in soon where timers are in time", async () => {
    const clock = new LateClock();
    const count = begin(new Semaphore(1, adaptivePause(clock)));
    await clock.pass(30);
    expect(count.done).toBe(10);
  });

  test("makes it wait where the event loop is behind, and not forever", async () => {
    const clock = new LateClock();
    clock.lateMs = 5;
    const late = begin(new Semaphore(1, adaptivePause(clock)));
    // The first piece, and four after the shortest pauses.
    await clock.pass(100);
    expect(late.done).toBe(5);
    clock.lateMs = 1000;
    await clock.pass(100);
    expect(late.done).toBe(6);
    await clock.pass(2500);
    expect(late.done).toBe(7);
  });

  test("lets a few pieces through after each rest, although the event loop is behind", async () => {
    const clock = new LateClock();
    clock.lateMs = 5;
    const turns = new Semaphore(1, adaptivePause(clock));
    begin(turns);
    await clock.pass(2_000);
    const rested = begin(turns);
    await clock.pass(40);
    expect(rested.done).toBe(5);
  });

  test("releases its slot after a failure, and never more slots than there are", async () => {
    const clock = new LateClock();
    const turns = new Semaphore(2, adaptivePause(clock));
    const failed = turns.take(() => Promise.reject(new Error("full"))).catch(() => "failed");
    const count = begin(turns);
    expect(count.done).toBe(1);
    await clock.pass(30);
    expect([await failed, count.done]).toEqual(["failed", 10]);
  });
});
