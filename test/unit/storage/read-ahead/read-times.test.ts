import { expect, test } from "bun:test";
import type { ReadAheadMode } from "../../../../src/env/disk.ts";
import { ReadTimes } from "../../../../src/storage/read-ahead/read-times.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

function timesIn(mode: ReadAheadMode) {
  let nowMs = 0;
  const times = new ReadTimes(
    Object.assign(new VirtualClock(), { monotonicMs: () => nowMs }),
    mode,
  );
  const statements = (count: number, tookMs: number, pauseMs = 0): boolean => {
    for (let i = 0; i < count; i++) {
      nowMs += pauseMs + tookMs;
      times.noteStatement(nowMs - tookMs, 1, 100);
    }
    return times.isOn;
  };
  const probeFor = (durationMs: number, tookMs: number): boolean => {
    for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs++) {
      if (times.isProbeDue) times.noteProbe(tookMs);
    }
    return times.isOn;
  };
  /** Whether it stays on while `misses` of every ten probes take `missMs`, and the page cache serves the others. */
  const staysOn = (misses: number, missMs: number): boolean => {
    for (let i = 0; i < 2_000 && times.isOn; i++) times.noteProbe(i % 10 < misses ? missMs : 0.005);
    return times.isOn;
  };
  return { times, statements, probeFor, staysOn };
}

test("fast statements, a single long pause and rare slow statements leave read-ahead off", () => {
  const { times, statements } = timesIn("auto");
  expect([statements(10_000, 0.02), times.waitMs]).toEqual([false, 0]);
  expect(statements(1, 500)).toBe(false);
  expect(statements(200, 2, 5_000)).toBe(false);
  expect(times.isProbeDue).toBe(false);
});

test("slow statements turn it on, and it stays on for as long as probes are slow", () => {
  const { times, statements, probeFor } = timesIn("auto");
  expect(statements(200, 2)).toBe(true);
  const beforeMs = times.waitMs;
  expect(probeFor(10_000, 0.5)).toBe(true);
  expect(times.waitMs - beforeMs).toBeLessThan(300);
  expect(probeFor(10_000, 0.002)).toBe(false);
  expect(statements(200, 2)).toBe(true);
});

// It stayed on for one miss in twelve, however short, and gets then made 0.6 of their rate.
test.each([
  { misses: 1, missMs: 0.1, isOn: false },
  { misses: 4, missMs: 0.1, isOn: false },
  { misses: 8, missMs: 0.1, isOn: true },
  { misses: 1, missMs: 0.3, isOn: false },
  { misses: 1, missMs: 0.7, isOn: true },
  { misses: 1, missMs: 8, isOn: true },
])("it stays on only while misses take longer than the fetches: %j", ({ misses, missMs, isOn }) => {
  const { statements, probeFor, staysOn } = timesIn("auto");
  expect([statements(200, 2), probeFor(10_000, 0.7)]).toEqual([true, true]);
  expect(staysOn(misses, missMs)).toBe(isOn);
});

test.each(["always", "never"] as const)("the mode %s measures the wait, but ignores it", (mode) => {
  const { times, statements, probeFor } = timesIn(mode);
  const isOn = mode === "always";
  expect([times.isOn, statements(200, 2), probeFor(1_000, 0.002)]).toEqual([isOn, isOn, isOn]);
  expect(times.waitMs).toBeGreaterThan(300);
});

test("a busy processor, which interrupts few statements and probes, does not keep it on", () => {
  const { times, statements, probeFor } = timesIn("auto");
  for (let i = 0; i < 100; i++) expect(statements(50, 0.02) || statements(1, 10)).toBe(false);
  expect(statements(25, 2)).toBe(true);
  times.noteProbe(50);
  expect(probeFor(500, 0.002)).toBe(false);
});

test("each false start doubles the time until the next start, and a slow disk resets that", () => {
  const { times, statements, probeFor } = timesIn("auto");
  const quartersUntilRestart = (): number => {
    while (times.isOn) probeFor(1, 0.002);
    let ms = 0;
    while (!statements(1, 2)) ms += 2;
    return Math.floor(ms / 250);
  };
  expect(Array.from({ length: 7 }, quartersUntilRestart)).toEqual([0, 1, 2, 4, 8, 16, 16]);
  probeFor(1_000, 0.5);
  expect(quartersUntilRestart()).toBe(1);
});
