import { describe, expect, test } from "bun:test";
import type { MemberTraffic, Traffic } from "../../../../src/cluster/traffic.ts";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import { ratesBetween, roundTrips } from "../../../../src/dashboard/app/model/traffic.ts";

function member(
  digit: string,
  uptimeMs: number,
  buckets: number[],
  rest: Partial<Traffic> = {},
): MemberTraffic {
  const operations = ["get", "other"].map((name) => ({
    name,
    buckets,
    clientErrors: 0,
    serverErrors: buckets[2] ?? 0,
  }));
  return {
    id: parseNodeId(digit.repeat(32)),
    region: digit,
    status: "ok",
    incarnation: 1,
    uptimeMs,
    boundsMs: [10, 20],
    operations,
    roundTrips: [],
    ...rest,
  };
}

describe("traffic", () => {
  test("rates use each member's clock, and percentiles the requests of all", () => {
    const before = [member("a", 1000, [500, 0, 0]), member("b", 0, [0, 0, 0])];
    const after = [member("a", 2000, [510, 0, 0]), member("b", 2000, [0, 20, 10])];
    expect(ratesBetween(before, after)).toMatchObject({
      reads: 25,
      serverErrors: 5,
      p50: 15,
      p99: 20,
    });
  });

  test("a member that has restarted or is new causes no spike", () => {
    const after = [member("a", 2000, [1], { incarnation: 2 }), member("b", 2000, [900])];
    expect(ratesBetween([member("a", 1000, [500])], after)).toBeUndefined();
  });

  test("a round trip is the median of both sides", () => {
    const from = (own: string, region: string, ms: number) =>
      member(own, 0, [], { roundTrips: [{ region, ms }] });
    expect([...roundTrips([from("a", "b", 300), from("a", "b", 9), from("b", "a", 80)])]).toEqual([
      ["a ↔ b", 80],
    ]);
  });
});
