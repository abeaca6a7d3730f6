import { describe, expect } from "bun:test";
import { once } from "node:events";
import { promisify } from "node:util";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { reasonOf } from "../../support/client-world.ts";
import { inTime, withCluster } from "./cluster.ts";
import { logged, sessionsOf } from "./hosts.ts";

const claim = withCluster();

describe("better-auth's storage", () => {
  claim("gives a one-time token to one caller", async (cluster) => {
    const on = (node: number) => createSecondaryStorage({ client: cluster.client(node) });
    await on(0).set("token", "secret", 60);
    const got = await Promise.all([0, 1, 2].map((node) => on(node).getAndDelete("token")));
    expect(got.sort()).toEqual([null, null, "secret"]);
  });

  claim("does not extend a counter's window", async (cluster) => {
    const storage = createSecondaryStorage({ client: cluster.client() });
    for (const count of [1, 2, 1]) {
      expect(await storage.increment("hits", 3)).toBe(count);
      await cluster.sleep(2_000);
    }
  });
});

describe("the rate-limit store", () => {
  claim("takes nothing back below zero, or after the window's end", async (cluster) => {
    const store = createRateLimitStore({ client: cluster.client(), prefix: "back:" });
    store.init({ windowMs: 900 });
    const { resetTime } = await store.increment("k");
    await store.decrement("k");
    await store.decrement("k");
    expect(await store.get("k")).toEqual({ totalHits: 0, resetTime });
    await cluster.sleep(1_000);
    await store.decrement("k");
    expect(await store.get("k")).toBeUndefined();
    expect((await store.increment("k")).totalHits).toBe(1);
  });

  claim("counts a hit once if its response is lost, and resets long keys", async (cluster) => {
    const client = cluster.client();
    const store = createRateLimitStore({ client, prefix: "lost:" });
    store.init({ windowMs: 60_000 });
    const key = "x".repeat(600);
    for (const reset of [() => store.resetKey(key), store.resetAll]) {
      client.onNextWrite((deliver) => deliver().then(() => Promise.reject(new TypeError("lost"))));
      await store.increment(key);
      expect((await store.get(key))?.totalHits).toBe(1);
      await reset();
      expect(await store.get(key)).toBeUndefined();
    }
  });

  claim("gives a counter without an expiry one window", async (cluster) => {
    const client = cluster.client();
    const store = createRateLimitStore({ client, prefix: "endless:" });
    store.init({ windowMs: 900 });
    await client.add("endless:900ms:k", 5);
    expect((await store.increment("k")).totalHits).toBe(6);
    await cluster.sleep(1_000);
    expect((await store.increment("k")).totalHits).toBe(1);
  });

  claim(
    "is not lifted by another service with the defaults and a shorter window",
    async (cluster) => {
      const storeOf = (windowMs: number, prefix?: string) => {
        const store = createRateLimitStore({ client: cluster.client(), prefix });
        store.init({ windowMs });
        return store;
      };
      const [short, long, twin] = [storeOf(800), storeOf(600_000), storeOf(600_000, "rate-limit:")];
      for (const count of [1, 2, 3]) {
        expect((await short.increment("k")).totalHits).toBe(1);
        expect((await (count === 2 ? twin : long).increment("k")).totalHits).toBe(count);
        await cluster.sleep(1_000);
      }
      await short.decrement("k");
      await short.resetKey("k");
      await short.resetAll();
      expect(await cluster.client().getText("rate-limit:600000ms:k")).toBe("3");
    },
  );

  claim("needs one positive window", async (cluster) => {
    const store = createRateLimitStore({ client: cluster.client() });
    for (const call of [store.increment, store.get, store.resetKey, store.resetAll])
      expect(await reasonOf(call("k"))).toBeInstanceOf(TypeError);
    store.init({ windowMs: 0 });
    expect(await reasonOf(store.increment("k"))).toBeInstanceOf(RangeError);
    expect(() => store.init({ windowMs: 1 })).toThrow(TypeError);
  });
});

const SESSION = { cookie: {} };

describe("the session store", () => {
  claim("keeps a session while it is touched", async (cluster) => {
    const { get, set, touch } = sessionsOf({ client: inTime(cluster, cluster.client()), ttl: 1 });
    await set("used", SESSION);
    await cluster.sleep(600);
    await touch("used", SESSION);
    await cluster.sleep(600);
    expect(await get("used")).toEqual(SESSION);
    await cluster.sleep(600);
    expect(await get("used")).toBeNull();
  });

  claim("returns the cookie's expiry as of the last touch", async (cluster) => {
    const { get, set, touch } = sessionsOf({ client: inTime(cluster, cluster.client()) });
    const lasting = (hours: number) => ({
      cookie: { expires: new Date(Date.now() + hours * 3_600_000) },
    });
    await set("rolling", lasting(1));
    await touch("rolling", lasting(5));
    const expiresMs = Date.parse(String((await get("rolling"))?.cookie.expires));
    expect(Math.round((expiresMs - Date.now()) / 3_600_000)).toBe(5);
    await touch("rolling", lasting(-1));
    expect(await get("rolling")).toBeNull();
  });

  claim("revives a destroyed session neither by a touch nor by a save", async (cluster) => {
    const { store, get, set, touch } = sessionsOf({ client: cluster.client() });
    await set("gone", SESSION);
    const loaded = store.createSession({ sessionID: "gone" }, SESSION);
    await promisify(store.destroy)("gone");
    await touch("gone", loaded);
    await set("gone", loaded);
    await set("copy", loaded);
    expect([await get("gone"), await get("copy")]).toEqual([null, SESSION]);
  });

  claim("lists, counts and clears its sessions", async (cluster) => {
    const { store, set } = sessionsOf({ client: cluster.client(), prefix: "listed:" });
    for (const id of ["a", "b"]) await set(id, SESSION);
    expect(await promisify(store.all)()).toEqual({ a: SESSION, b: SESSION });
    expect(await promisify(store.length)()).toBe(2);
    await promisify(store.clear)();
    expect(await promisify(store.length)()).toBe(0);
  });

  claim("honours disableTouch, disableTTL and a function as ttl", async (cluster) => {
    const client = inTime(cluster, cluster.client());
    const stores = [{ disableTouch: true }, { disableTTL: true }, { ttl: () => 0.3 }].map(
      (options, index) => sessionsOf({ client, prefix: `option${index}:`, ttl: 1, ...options }),
    );
    const alive = () => Promise.all(stores.map(async ({ get }) => (await get("id")) !== null));
    await Promise.all(stores.map(({ set }) => set("id", SESSION)));
    await cluster.sleep(600);
    expect(await alive()).toEqual([true, true, false]);
    await Promise.all(stores.map(({ touch }) => touch("id", SESSION)));
    await cluster.sleep(600);
    expect(await alive()).toEqual([false, true, false]);
  });

  claim("logs the failure of each call without a callback, if nobody listens", async (cluster) => {
    const { store } = sessionsOf({ client: cluster.client(), namespace: "default" });
    const lines = await logged("error", async () => {
      store.destroy("id");
      store.set("id", SESSION, null as never);
      store.touch("id", SESSION);
      store.get("id", undefined as never);
      for (const method of [store.clear, store.all, store.length]) method(undefined as never);
      await cluster.sleep(1_000);
    });
    expect(lines).toEqual(Array(7).fill(expect.stringContaining("WrongKindError")));
  });

  claim("emits the failure of a write that has no callback", async (cluster) => {
    const { store } = sessionsOf({ client: cluster.client(), namespace: "default" });
    store.destroy("id");
    expect((await once(store, "error"))[0].name).toBe("WrongKindError");
  });
});

claim(
  "in another kind of namespace each says what it needs, and writes nothing",
  async (cluster) => {
    const client = cluster.client();
    for (const namespace of ["default", "counters"]) {
      const limits = createRateLimitStore({ client, namespace, prefix: "kind:" });
      limits.init({ windowMs: 1_000 });
      const calls = [
        limits.increment("k"),
        createSecondaryStorage({ client, namespace }).set("k", "v"),
        sessionsOf({ client, namespace }).set("k", SESSION),
      ];
      for (const error of await Promise.all(calls.map(reasonOf)))
        expect(String(error)).toMatch(/^WrongKindError: .*--kind atomic/);
    }
    expect(client.sent.filter(({ method }) => method !== "GET")).toEqual([]);
  },
);

claim(
  "an adapter that starts in an outage recovers, and then checks the kind once",
  async (cluster) => {
    const client = cluster.client();
    const storage = createSecondaryStorage({ client });
    client.intercept = () => Promise.reject(new TypeError("down"));
    expect(await reasonOf(storage.get("k"))).toMatchObject({ name: "GyreConnectionError" });
    client.intercept = (_request, deliver) => deliver();
    client.sent.length = 0;
    expect([await storage.get("k"), await storage.get("k")]).toEqual([null, null]);
    expect(client.sent).toHaveLength(3);
  },
);
