/** What limiters do with their keys: peek, refund and reset, lost expiries, and windows that share a key. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import {
  createRateLimiter,
  type RateLimiter,
} from "../../../src/client/coordination/rate-limit.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const nowMs = () => cluster.nodes.clock.wallMs();
const EXACT = ["fixed", "sliding"] as const;
const exact = (
  algorithm: "fixed" | "sliding",
  limit: number,
  windowSeconds: number,
  client = cluster.client(),
) => createRateLimiter(client, { algorithm, prefix: "limit:", limit, windowSeconds, nowMs });
const left = async (limiter: RateLimiter, key: string) => (await limiter.peek(key)).remaining;

for (const algorithm of [...EXACT, "local"] as const) {
  describe(`a ${algorithm} limiter`, () => {
    const namespace = algorithm === "local" ? "counters" : "atomic";
    const make = () =>
      algorithm === "local"
        ? createRateLimiter(cluster.client(), { algorithm, prefix: "limit:", limit: 5, namespace })
        : exact(algorithm, 5, 10);

    claim("peeks without counting, refunds and resets", async () => {
      const [limiter, key] = [make(), `${algorithm}-use`];
      expect(await limiter.peek(key)).toMatchObject({ allowed: true, remaining: 5, limit: 5 });
      const used = await limiter.limit(key, { cost: 4 });
      expect(await make().peek(key)).toEqual(used);
      expect(await limiter.peek(key, { cost: 2 })).toEqual({ ...used, allowed: false });
      await limiter.refund(key, { cost: 2 });
      expect(await limiter.limit(key)).toMatchObject({ remaining: 2, resetMs: used.resetMs });
      await make().reset(key);
      expect((await limiter.limit(key)).remaining).toBe(4);
    });

    claim("refunds no more than was used, and creates no key", async () => {
      const [limiter, key] = [make(), `${algorithm}-refund`];
      for (const method of ["peek", "refund", "reset"] as const) await limiter[method](key);
      expect(await cluster.client().getText(`limit:${key}`, { namespace })).toBeUndefined();
      await limiter.limit(key, { cost: 3 });
      await Promise.all([1, 2, 3].map(() => make().refund(key, { cost: 2 })));
      expect(await limiter.limit(key)).toMatchObject({ remaining: 4, resetMs: expect.any(Number) });
    });
  });
}

claim("a refund that arrives after its window creates no key", async () => {
  const client = cluster.client();
  const limiter = exact("fixed", 5, 0.5, client);
  await limiter.limit("late");
  client.onNextWrite((deliver) => cluster.sleep(600).then(deliver));
  await limiter.refund("late");
  expect(await client.getText("limit:late")).toBeUndefined();
});

claim("a count that has lost its expiry gets one again", async () => {
  const client = cluster.client();
  for (const method of ["limit", "peek"] as const) {
    const [limiter, key] = [exact("fixed", 2, 1), `stuck-${method}`];
    await limiter.limit(key, { cost: 2 });
    await client.touch(`limit:${key}`, { ttl: 0 });
    const { allowed, resetMs } = await limiter[method](key);
    expect([allowed, resetMs <= nowMs() + 1_000]).toEqual([false, true]);
    await cluster.sleep(1_100);
    expect(await left(limiter, key)).toBe(2);
  }
  await client.add("limit:negative", -1);
  expect((await exact("fixed", 2, 1).limit("negative")).remaining).toBe(1);
  await client.add("limit:unseen", 1);
  expect(await exact("fixed", 3, 1).limit("unseen")).toMatchObject({ remaining: 1 });
  await cluster.sleep(1_100);
  expect(await client.getText("limit:unseen")).toBeUndefined();
});

for (const short of EXACT) {
  for (const long of EXACT) {
    claim(`a short ${short} and a long ${long} window on one key both apply`, async () => {
      for (const isShortFirst of [true, false]) {
        const key = `${short}-${long}-${isShortFirst}`;
        const [burst, hourly] = [exact(short, 1, 0.5), exact(long, 3, 3600)];
        const results: boolean[][] = [];
        // After the longer pauses the short window's key has expired.
        for (const pauseMs of [600, 6_000, 600, 6_000, 0]) {
          const first = await (isShortFirst ? burst : hourly).limit(key);
          const second = await (isShortFirst ? hourly : burst).limit(key);
          const pair = [first.allowed, second.allowed];
          results.push(isShortFirst ? pair : pair.reverse());
          await cluster.sleep(pauseMs);
        }
        expect(results).toEqual([true, true, true, false, false].map((each) => [true, each]));
        await cluster.sleep(6_000);
        expect(await left(exact(long, 3, 3600), key)).toBe(0);
        await hourly.reset(key);
        expect(await left(hourly, key)).toBe(3);
      }
    });
  }
}

claim("an add that meets another window's count is taken back", async () => {
  const [minute, hour] = [exact("fixed", 5, 60), exact("fixed", 5, 3600)];
  await minute.limit("replaced");
  await cluster.client().delete("limit:replaced");
  await hour.limit("replaced");
  await minute.limit("replaced", { cost: 2 });
  expect([await left(minute, "replaced"), await left(hour, "replaced")]).toEqual([3, 4]);
});

claim("limiters with one window share a key, whatever their limits and its length", async () => {
  for (const algorithm of EXACT) {
    const key = algorithm.padEnd(512 - "limit:".length, "k");
    await exact(algorithm, 5, 10).limit(key);
    expect((await exact(algorithm, 9, 10).limit(key)).remaining).toBe(7);
    expect(await cluster.client().getText(`limit:${key}`)).toBeDefined();
  }
});

claim("a key without room for a side key is not taken from another window", async () => {
  const key = "long".padEnd(512 - "limit:".length, "k");
  await exact("sliding", 5, 3602).limit(key);
  expect(await reasonOf(exact("sliding", 5, 13).limit(key))).toBeInstanceOf(RangeError);
  expect(await left(exact("sliding", 5, 3602), key)).toBe(4);
});

claim("a sliding limiter that is made for each request sends a read and an add", async () => {
  const counts: number[] = [];
  for (const allowed of [true, true, false]) {
    const client = cluster.client();
    expect(await exact("sliding", 2, 14, client).limit("made")).toMatchObject({ allowed });
    counts.push(client.sent.length);
  }
  expect(counts).toEqual([2, 2, 1]);
});

claim("a new sliding limiter finds the side key of an earlier process", async () => {
  const options = { ttl: 15, metadata: { window: "sliding-15000" } };
  await exact("sliding", 5, 15).limit("model", { cost: 3 });
  const client = cluster.client();
  const log = String(await client.getText("limit:model"));
  await client.put("limit:moved#sliding-15000", log, options);
  expect((await exact("sliding", 5, 15).limit("moved")).remaining).toBe(1);
});

claim("a fixed window takes one add for each request after the first", async () => {
  const client = cluster.client();
  const limiter = exact("fixed", 2, 10, client);
  await limiter.limit("cheap");
  client.sent.length = 0;
  for (const _ of [1, 2]) await limiter.limit("cheap");
  expect(client.sent.map(({ method }) => method)).toEqual(["POST", "POST"]);
});

claim("a new limiter decides in one round trip while the window lasts", async () => {
  const { resetMs } = await exact("fixed", 2, 11).limit("worker");
  for (const allowed of [true, false]) {
    const client = cluster.client();
    let sentBeforeResponse = 0;
    client.intercept = (_request, deliver) =>
      deliver().finally(() => {
        sentBeforeResponse ||= client.sent.length;
      });
    const result = await exact("fixed", 2, 11, client).limit("worker");
    expect(result).toEqual({ allowed, remaining: 0, resetMs, limit: 2, decided: true });
    expect([client.sent.length, sentBeforeResponse]).toEqual([3, 3]);
  }
});

claim("new limiters add to another window's count only once, and take that back", async () => {
  await exact("fixed", 5, 3601).limit("guessed");
  const client = cluster.client();
  for (const remaining of [3, 1])
    expect(await exact("fixed", 5, 61, client).limit("guessed", { cost: 2 })).toMatchObject({
      remaining,
    });
  const adds = client.sent.flatMap(({ target }) => /guessed\?add=(-?\d)/.exec(target)?.[1] ?? []);
  expect([adds, await client.getText("limit:guessed")]).toEqual([["2", "-2"], "1"]);
});

claim("windows that share a key do not slow the limiters of an unrelated client", async () => {
  await exact("fixed", 5, 3603).limit("shared");
  await exact("fixed", 5, 62).limit("shared");
  await exact("fixed", 5, 62).limit("alone");
  const client = cluster.client();
  await exact("fixed", 5, 62, client).limit("alone");
  expect(client.sent.map(({ method }) => method).toSorted()).toEqual(["GET", "GET", "POST"]);
});

claim("a fixed window shares a stored count that has no name", async () => {
  const client = cluster.client();
  const addUnnamed = () => client.add("limit:mixed", 1, { max: 4, ttl: 12 });
  const { expires } = await addUnnamed();
  const resetMs = Math.round(Number(expires) * 1000);
  expect(await exact("fixed", 4, 12).limit("mixed")).toMatchObject({ remaining: 2, resetMs });
  expect((await addUnnamed()).value).toBe(3);
});

claim("a fixed window that is shorter than a round trip allows requests", async () => {
  expect((await exact("fixed", 1, 0.001).limit("tiny")).allowed).toBe(true);
});

test("a call that queues behind one that hangs keeps its timeout, or the client's", async () => {
  for (const [own, clients] of [
    [1, 60_000],
    [undefined, 1],
  ] as const) {
    const timeouts = new Set<unknown>();
    const client = Object.assign(createClient({ endpoints: "http://node", timeoutMs: clients }), {
      send: ({ timeoutMs = 0 }) =>
        new Promise(() => timeouts.add(Math.max(1, Math.ceil(timeoutMs)))),
    });
    const options = {
      algorithm: "sliding",
      prefix: "limit:",
      limit: 5,
      windowSeconds: 1,
      timeoutMs: own,
    } as const;
    const limiter = createRateLimiter(client, options);
    void limiter.limit("k");
    expect(await reasonOf(limiter.limit("k"))).toMatchObject({ contended: true });
    expect([...timeouts]).toEqual([1]);
  }
});

claim("a missing namespace is reported with the kind that is needed", async () => {
  const client = cluster.client(0, { namespace: "missing" });
  const messageOf = async (call: Promise<unknown>) => String(await reasonOf(call));
  for (const algorithm of EXACT)
    expect(await messageOf(exact(algorithm, 1, 1, client).limit("k"))).toContain(
      "missing --kind atomic",
    );
  const local = createRateLimiter(client, { algorithm: "local", prefix: "limit:", limit: 1 });
  expect(await messageOf(local.limit("k"))).toContain("missing --kind counters");
});

claim("inherited options count, and an unknown one is refused", async () => {
  const options = { algorithm: "fixed", limit: 2, windowSeconds: 9, prefix: "p:" };
  const create = (given: object) => createRateLimiter(cluster.client(), Object.create(given));
  expect(() => create({ ...options, blockSeconds: 5 })).toThrow("no option blockSeconds");
  for (const _ of [1, 2]) await create(options).limit("k");
  const call = create(options).refund("k", { points: 2 } as object);
  expect(String(await reasonOf(call))).toContain("no option points");
  expect(await cluster.client().getText("p:k")).toBe("2");
});
