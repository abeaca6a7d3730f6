import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  createRateLimiter,
  type RateLimiterOptions,
  WrongKindError,
} from "../../../src/client/coordination/rate-limit.ts";
import { ENTRIES_MAX, WindowLog } from "../../../src/core/atomic/window-log.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const nowMs = () => cluster.nodes.clock.wallMs();
const limiterOf = (algorithm: "fixed" | "sliding", limit: number, node = 0) =>
  createRateLimiter(cluster.client(node), {
    algorithm,
    limit,
    windowSeconds: 10,
    prefix: `${algorithm}:`,
    nowMs,
  });

for (const algorithm of ["fixed", "sliding"] as const) {
  describe(`a ${algorithm} window`, () => {
    claim(
      "of 20 allows exactly 20 of 120 concurrent requests, each from a new client",
      async () => {
        const results = await Promise.all(
          Array.from({ length: 120 }, (_, i) => limiterOf(algorithm, 20, i).limit("burst")),
        );
        const remaining = results
          .filter(({ allowed }) => allowed)
          .map((result) => result.remaining);
        expect(remaining.sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, i) => i));
      },
    );

    claim(
      "counts costs, but not those that it refuses, and says when there is room again",
      async () => {
        const limiter = limiterOf(algorithm, 10);
        const first = await limiter.limit("cost", { cost: 7 });
        expect(first).toMatchObject({ allowed: true, remaining: 3, limit: 10 });
        expect(await limiter.limit("cost", { cost: 4 })).toEqual({ ...first, allowed: false });
        expect(await limiter.limit("cost", { cost: 3 })).toMatchObject({
          allowed: true,
          remaining: 0,
        });
        await cluster.sleep(first.resetMs - nowMs() - 100);
        expect((await limiter.limit("cost")).allowed).toBe(false);
        await cluster.sleep(first.resetMs - nowMs());
        const remaining = algorithm === "fixed" ? 3 : 0;
        expect(await limiter.limit("cost", { cost: 7 })).toMatchObject({
          allowed: true,
          remaining,
        });
      },
    );
  });
}

claim("the concurrent calls of one sliding limiter share their writes", async () => {
  const client = cluster.client();
  const limiter = createRateLimiter(client, {
    algorithm: "sliding",
    prefix: "limit:",
    limit: 100,
    windowSeconds: 10,
    nowMs,
  });
  const results = await Promise.all(Array.from({ length: 120 }, () => limiter.limit("shared")));
  expect(results.filter(({ allowed }) => allowed)).toHaveLength(100);
  expect(client.sent.map(({ isRead }) => isRead)).toEqual([true, false]);
});

claim(
  "a local limiter counts in the namespace's window, and gives back a refused cost",
  async () => {
    const limiter = createRateLimiter(cluster.client(), {
      algorithm: "local",
      prefix: "limit:",
      limit: 10,
      namespace: "counters",
    });
    const results = [];
    for (const cost of [7, 4, 3, 1]) results.push(await limiter.limit("ann", { cost }));
    expect(results.map(({ allowed, remaining }) => `${allowed} ${remaining}`)).toEqual([
      "true 3",
      "false 3",
      "true 0",
      "false 0",
    ]);
    expect(results[0]?.resetMs).toBe(Math.ceil(nowMs() / 3_600_000) * 3_600_000);
  },
);

claim("another kind of namespace is refused, and nothing is written", async () => {
  const exact = { prefix: "limit:", limit: 5, windowSeconds: 1 };
  const wrong: RateLimiterOptions[] = [
    ...["default", "counters"].flatMap((namespace) => [
      { ...exact, algorithm: "fixed" as const, namespace },
      { ...exact, algorithm: "sliding" as const, namespace },
    ]),
    ...["default", "atomic"].map((namespace) => ({
      prefix: "limit:",
      limit: 5,
      algorithm: "local" as const,
      namespace,
    })),
  ];
  const client = cluster.client();
  for (const options of wrong) {
    for (const method of ["limit", "peek", "refund", "reset"] as const)
      expect(await reasonOf(createRateLimiter(client, options)[method]("kind"))).toBeInstanceOf(
        WrongKindError,
      );
    expect(await client.getText("limit:kind", { namespace: options.namespace })).toBeUndefined();
  }
});

claim("wrong options, costs and values are refused", async () => {
  const client = cluster.client();
  const good = { algorithm: "fixed", prefix: "limit:", limit: 5, windowSeconds: 1 };
  for (const wrong of [
    { prefix: undefined },
    { prefix: "" },
    { nowMs: 5 },
    { limit: 0 },
    { windowSeconds: "1m" },
    { algorithm: "leaky" },
    { algorithm: "local" },
  ])
    expect(() => createRateLimiter(client, { ...good, ...wrong } as never)).toThrow("Cannot use");
  for (const cost of [0, 1.5, 6])
    expect(await reasonOf(limiterOf("fixed", 5).limit("k", { cost }))).toBeInstanceOf(RangeError);
  await client.put("sliding:taken", "7");
  expect(await reasonOf(limiterOf("sliding", 5).limit("taken"))).toBeInstanceOf(TypeError);
});

test("a sliding log decides as a list of all allowed requests does", () => {
  const all: { readonly atMs: number; readonly cost: number }[] = [];
  let stored: unknown;
  for (let step = 0, atMs = 1_000; step < 2_000; step++, atMs += (step * step) % 7) {
    const cost = 1 + (step % 4);
    const used = all
      .filter((each) => each.atMs > atMs - 100)
      .reduce((sum, each) => sum + each.cost, 0);
    const log = new WindowLog(stored, 100, atMs);
    expect(log.decide(cost, 30).allowed).toBe(used + cost <= 30);
    if (used + cost <= 30) all.push({ atMs, cost });
    stored = log.toJSON();
  }
});

test("a full log merges entries, and forgets no cost", () => {
  const full = Array.from({ length: ENTRIES_MAX }, () => [10, 1]).flat();
  const log = new WindowLog(full, 1e6, 30_000);
  log.decide(1, 1e6);
  expect(log.toJSON()).toHaveLength(2 * ENTRIES_MAX);
  expect(new WindowLog(log.toJSON(), 1e6, 30_000).decide(1, ENTRIES_MAX + 1).allowed).toBe(false);
});
