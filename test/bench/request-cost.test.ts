import { describe, expect, test } from "bun:test";
import { boundPerSecond, costOf } from "../../bench/request-cost.ts";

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
