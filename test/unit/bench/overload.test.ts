import { describe, expect, test } from "bun:test";
import { Buffer } from "node:buffer";

/** Untyped, because the benchmarks' TypeScript project depends on that of the tests. */
const load = (name: string) => import(`../../../bench/overload/${name}.ts`);
const { quantileMs, recoveryMs, successesBySecond } = await load("figures");
const { sessionOf } = await load("workload");

const sample = (dueMs: number, tookMs: number, outcome = "ok") => ({ dueMs, tookMs, outcome });

describe("the figures of the overload benchmark", () => {
  test("a quick refusal does not improve a quantile", () => {
    const samples = [sample(0, 30), sample(0, 1, "error"), sample(0, 9), sample(0, 200)];
    expect([0.5, 0.75, 0.99].map((share) => quantileMs(samples, share))).toEqual([
      30,
      200,
      Number.POSITIVE_INFINITY,
    ]);
  });

  test("useful work counts in the second of its response, and only during the overload", () => {
    const samples = [sample(0, 5), sample(900, 200), sample(100, 1, "error"), sample(2_900, 200)];
    expect(successesBySecond(samples, 3)).toEqual([1, 1, 0]);
  });

  test("service is normal from the first whole second of fast successes", () => {
    const slowUntil = (untilMs: number) =>
      Array.from({ length: 200 }, (_, i) => sample(20 * i, 20 * i < untilMs ? 500 : 5));
    expect(recoveryMs(slowUntil(1_000), 1_000, 4_000)).toBe(0);
    expect(recoveryMs(slowUntil(2_500), 1_000, 4_000)).toBe(1_500);
    expect(recoveryMs(slowUntil(3_100), 1_000, 4_000)).toBeNull();
    expect(recoveryMs([], 1_000, 4_000)).toBeNull();
  });
});

describe("the responses of the overload benchmark", () => {
  const read = (kind: string, text: string) =>
    sessionOf({ store: "gyre", ports: [], namespace: "a", kind, keys: 1 }).read(Buffer.from(text));

  test("a batch with a failed item is a failure", () => {
    const body = '{"results":[{"status":503,"error":{"code":"not_ready"}}]}';
    const text = `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
    expect(read("batch", text).answered).toBe(false);
    expect(read("batch", text).problem).toContain(body);
    expect(read("batch", text.slice(0, -1))).toBeNull();
  });

  test("a chunked response ends with its last chunk", () => {
    const start = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n";
    expect(read("list", start)).toBeNull();
    expect(read("list", `${start}0\r\n\r\n`)).toEqual({ bytes: start.length + 5, answered: true });
  });
});
