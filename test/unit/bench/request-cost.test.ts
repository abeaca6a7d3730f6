import { describe, expect, test } from "bun:test";
import { boundPerSecond, costOf, idleTimes, shareOf } from "../../../bench/request-cost.ts";

const times = (...servers: Record<string, number>[]): Map<string, number>[] =>
  servers.map((threads) => new Map(Object.entries(threads)));

describe("the cost of a request", () => {
  const before = times({ a: 9_000, b: 500 }, { c: 100, d: 100 });
  const after = times({ a: 9_400, b: 550 }, { c: 400, d: 300, started: 100 });

  test("counts what the threads spent between the readings, also a new one", () => {
    expect(costOf(before, after, 10, true).allServersUs).toBe(105);
  });

  test("finds the busiest thread even if it is not on the busiest server", () => {
    expect(costOf(before, after, 10, true)).toMatchObject({
      busiestServerUs: 60,
      busiestThreadUs: 40,
    });
  });

  test("has no busiest thread if work moves between threads", () => {
    expect(costOf(before, after, 10, false).busiestThreadUs).toBeNull();
  });
});

describe("idle time", () => {
  const idle = [
    { spent: times({ a: 100, b: 0 }, { c: 20 }), tookMs: 1_000 },
    { spent: times({ a: 9_000, b: 9_000 }, { c: 20 }), tookMs: 1_000 },
    { spent: times({ a: 200, b: 0 }, { c: 40 }), tookMs: 2_000 },
  ];

  test("grows with the duration, and ignores an interval with leftover work", () => {
    expect(idleTimes(idle, 3_000)).toEqual(times({ a: 300, b: 0 }, { c: 60 }));
  });

  test("is subtracted from each thread before the busiest one is chosen", () => {
    const spent = times({ a: 700, b: 50 }, { c: 660 });
    expect(costOf(idleTimes(idle, 3_000), spent, 10, true)).toEqual({
      allServersUs: 105,
      busiestServerUs: 60,
      busiestThreadUs: 60,
    });
  });
});

describe("the share of the compiler's threads", () => {
  const isCompiler = (id: string): boolean => id.startsWith("v8");

  test("is that of the coldest server, over all its members", () => {
    const spent = times({ a: 9_900, v8a: 100 }, { b: 40, v8b: 15, c: 40, v8c: 5 });
    expect(shareOf(spent, isCompiler)).toBe(0.2);
  });

  test("is 0 for servers without such threads, even if one has spent nothing", () => {
    expect(shareOf(times({ a: 500 }, { b: 0 }), isCompiler)).toBe(0);
  });
});

describe("the bound for more cores", () => {
  const bounds = (busiestServerUs: number, busiestThreadUs: number | null): number[] =>
    [1, 4, 8].map((cores) =>
      boundPerSecond({ allServersUs: 250, busiestServerUs, busiestThreadUs }, cores),
    );

  test("grows with the cores if work moves between threads", () => {
    expect(bounds(100, null)).toEqual([10_000, 40_000, 80_000]);
  });

  test("counts the helper threads on one core, and stops at the busiest thread", () => {
    expect(bounds(100, 80)).toEqual([10_000, 12_500, 12_500]);
  });

  test("is that of the whole machine if its members' helper threads find no free core", () => {
    expect(bounds(100, 20)).toEqual([10_000, 40_000, 50_000]);
  });
});
