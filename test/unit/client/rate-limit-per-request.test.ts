/** Limiters and adapters that are made for each request, on three regions 80 ms apart. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import { worldOf } from "../../../src/client/coordination/algorithm.ts";
import {
  createRateLimiter,
  type RateLimiter,
  WrongKindError,
} from "../../../src/client/coordination/rate-limit.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";
import { DistantCluster } from "../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 80;
const WINDOWS = {
  fixed: { algorithm: "fixed", windowSeconds: 60 },
  sliding: { algorithm: "sliding", windowSeconds: 60 },
  local: { algorithm: "local", namespace: "counters" },
} as const;
type Name = keyof typeof WINDOWS;

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = new ClientCluster(await DistantCluster.start(["eu", "us", "ap"], ROUND_TRIP_MS));
  await cluster.run(async () => {
    await cluster.client().createNamespace("atomic", { kind: "atomic" });
    await cluster.client().createNamespace("counters", { kind: "counters", windowSeconds: 3600 });
    await cluster.sleep(3_000);
  });
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const nowMs = () => cluster.nodes.clock.wallMs();
const limiterOf = (name: Name, client: GyreClient, limit = 100) =>
  createRateLimiter(client, { ...WINDOWS[name], limit, prefix: `${name}:`, ...{ nowMs } });

/** Another client with the same `fetch`, as a Worker makes one for each request. */
function anew(like: WatchedClient, node = 0, namespace = "atomic"): GyreClient {
  return createClient({ endpoints: `http://node:${node + 1}`, namespace, world: worldOf(like) });
}

/** The methods of the requests that `use` causes, with a limiter that is made from a client that is made. */
async function requestsOf(
  make: (client: WatchedClient) => () => RateLimiter,
  use: (limiter: () => RateLimiter) => Promise<unknown>,
): Promise<string[]> {
  const client = cluster.client();
  await use(make(client));
  return client.sent.map(({ method }) => method);
}

const once = (limiter: RateLimiter) => () => limiter;

for (const name of ["fixed", "sliding", "local"] as const) {
  describe(`a ${name} limiter for each request`, () => {
    claim("sends what a long-lived one does, on `with` and on new clients", async () => {
      const use = (key: string) => async (limiter: () => RateLimiter) => {
        for (const method of ["peek", "peek", "limit", "limit", "limit", "refund"] as const)
          await limiter()[method](key);
      };
      const lasting = await requestsOf((client) => once(limiterOf(name, client)), use("a"));
      const narrowed = (client: GyreClient) => () => limiterOf(name, client.with({ prefix: "t:" }));
      expect(await requestsOf(narrowed, use("b"))).toEqual(lasting);
      const worker = (client: WatchedClient) => () => limiterOf(name, anew(client));
      expect(await requestsOf(worker, use("c"))).toEqual(lasting);
    });

    claim("sends what a long-lived one does in a burst", async () => {
      const use = (key: string) => async (limiter: () => RateLimiter) => {
        await limiter().limit(key);
        await Promise.all(Array.from({ length: 20 }, () => limiter().limit(key)));
      };
      const lasting = await requestsOf((client) => once(limiterOf(name, client)), use("d"));
      const narrowed = (client: GyreClient) => () => limiterOf(name, client.with({ prefix: "t:" }));
      expect(await requestsOf(narrowed, use("e"))).toEqual(lasting);
      expect(lasting.length).toBeLessThan(name === "sliding" ? 8 : 26);
    });

    claim("keeps tenants and limits apart", async () => {
      const client = cluster.client();
      const limit = (prefix: string, most: number) =>
        limiterOf(name, client.with({ prefix }), most).limit("f");
      const results = await Promise.all([
        limit("a:", 1),
        limit("b:", 1),
        limit("c:", 1),
        limit("c:", 9),
      ]);
      expect(results).toMatchObject([{ allowed: true }, { allowed: true }, {}, { allowed: true }]);
    });
  });
}

for (const [name, roundTrips] of [
  ["fixed", 1],
  ["local", 0],
] as const) {
  claim(
    `a ${name} limiter in a Worker takes ${roundTrips} round trips in the median, from each region in turn`,
    async () => {
      for (const node of [0, 1, 2]) {
        // A key that stays busy keeps one writer, to which other regions forward.
        await cluster.sleep(1_200);
        const isolate = cluster.client();
        const took: number[] = [];
        for (let request = 0; request < 9; request++) {
          const startMs = nowMs();
          await limiterOf(name, anew(isolate, node)).limit("roaming");
          took.push(Math.round((nowMs() - startMs) / ROUND_TRIP_MS));
          await cluster.sleep(200);
        }
        expect(took.toSorted()[4]).toBe(roundTrips);
      }
    },
  );
}

claim("a confined client does not share a write in another namespace", async () => {
  const client = cluster.client();
  const options = { ...WINDOWS.sliding, limit: 9, prefix: "p:", namespace: "atomic", nowMs };
  const first = createRateLimiter(client, options).limit("k");
  const confined = createRateLimiter(client.with({ namespace: "default" }), options);
  expect(await reasonOf(confined.limit("k"))).toBeInstanceOf(TypeError);
  await first;
});

claim("wrappers that change a client's keys do not share a write", async () => {
  const client = cluster.client();
  const wrap = (prefix: string): GyreClient =>
    new Proxy(client.with({ prefix }), {
      get: (inner, name) => {
        const value = Reflect.get(name === "prefix" ? client : inner, name);
        return typeof value === "function" ? value.bind(inner) : value;
      },
    });
  const limit = (prefix: string) => limiterOf("sliding", wrap(prefix), 1).limit("wrapped");
  expect(await Promise.all(["a:", "b:"].map(limit))).toMatchObject([
    { allowed: true },
    { allowed: true },
  ]);
});

describe("the kind of a namespace", () => {
  const lose = (client: WatchedClient) =>
    client.onNextWrite((deliver) => deliver().then(() => Promise.reject(new Error("Reset"))));
  const storeOf = (client: GyreClient) => {
    const store = createRateLimitStore({ client, prefix: "store:" });
    store.init({ windowMs: 60_000 });
    return store;
  };

  claim("lets a new client retry its first put, once any client has seen it", async () => {
    const isolate = cluster.client();
    await anew(isolate).put("seen", "1");
    lose(isolate);
    await anew(isolate).put("seen", "2");
    expect(isolate.sent.filter(({ isRead }) => !isRead)).toHaveLength(3);
  });

  claim("lets the first write of an adapter be retried", async () => {
    const isolate = cluster.client();
    lose(isolate);
    await storeOf(anew(isolate)).resetKey("k");
    expect(isolate.sent.filter(({ isRead }) => !isRead)).toHaveLength(2);
  });

  claim("lets the put that begins a fixed window be retried", async () => {
    const isolate = cluster.client();
    isolate.intercept = ({ method }, deliver) => {
      if (method !== "PUT") return deliver();
      isolate.intercept = (_request, next) => next();
      return deliver().then(() => Promise.reject(new Error("Reset")));
    };
    expect(await limiterOf("fixed", anew(isolate)).limit("begun")).toMatchObject({ remaining: 99 });
  });

  test("is looked up once for all adapters, and again after a minute", async () => {
    const get = await cluster.run(async () => {
      const [isolate, admin] = [cluster.client(), cluster.client()];
      await admin.createNamespace("renewed", { kind: "atomic" });
      const get = () => storeOf(anew(isolate, 0, "renewed")).get("k");
      for (let request = 0; request < 3; request++) await get();
      expect(isolate.sent.filter(({ target }) => target.includes("/namespaces/"))).toHaveLength(1);
      const target = "/v1/namespaces/renewed";
      await admin.send({ method: "DELETE", target, repeatable: false, accept: [204] });
      await admin.createNamespace("renewed");
      return get;
    });
    await cluster.nodes.pass(60_000);
    expect(await cluster.run(() => reasonOf(get()))).toBeInstanceOf(WrongKindError);
  });
});
