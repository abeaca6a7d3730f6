import { expect } from "bun:test";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import {
  createKeyv5Store,
  createKeyvStore,
  type Keyv5Store,
  type Keyv6Store,
} from "../../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import { reasonOf } from "../../support/client-world.ts";
import { withCluster } from "./cluster.ts";
import { sessionsOf } from "./hosts.ts";

const claim = withCluster();

claim("each adapter refuses an option that it would ignore, by name", async (cluster) => {
  const client = cluster.client();
  const creators = [
    createSecondaryStorage,
    createKVNamespace,
    createKeyvStore,
    createRateLimitStore,
    createDriver,
    sessionsOf,
  ];
  for (const create of creators) {
    const refusalOf = (given: object) => () =>
      create(Object.assign(Object.create(given), { client }));
    expect(refusalOf({ unset: undefined })).not.toThrow();
    expect(refusalOf({ nameSpace: "web" })).toThrow("no option nameSpace. Did you mean namespace?");
    expect(refusalOf({ nameSpace: "web" })).toThrow(/^gyre-client\/[a-z-]+ has no option/);
    for (const name of ["token", "connections"])
      expect(refusalOf({ [name]: "all" })).toThrow(`Cannot use ${name} together with client`);
  }
});

claim("options that are honoured pass", async () => {
  const shared = { endpoints: "http://node", prefix: "p:", atomic: true, timeoutMs: 1, ttl: 1 };
  expect(() => [sessionsOf({ ...shared, disableTouch: true }), createDriver(shared)]).not.toThrow();
});

claim("a KV call reads inherited options and getters", async (cluster) => {
  const kv = createKVNamespace({ client: cluster.client(), namespace: "default" });
  for (const key of ["a", "b"])
    await kv.put(key, "1", Object.create({ expirationTtl: 600, metadata: 7 }));
  expect((await kv.list(Object.create({ prefix: "b" }))).keys).toEqual([
    { name: "b", expiration: expect.any(Number), metadata: 7 },
  ]);
  expect<unknown>(await kv.get("a", Object.create({ type: "json" }))).toBe(1);
});

claim("a KV call refuses an unknown option, but not unstorage's ttl", async (cluster) => {
  const client = cluster.client();
  const kv = createKVNamespace({ client, namespace: "default" });
  const calls = [
    kv.put("k", "1", { ttl: 60 } as object),
    kv.getWithMetadata("k", { cacheTTL: 60 } as object),
    kv.list({ reverse: true } as object),
    kv.put("k", "1", { metadata: Promise.resolve(1) }),
  ];
  expect((await Promise.all(calls.map(reasonOf))).map(String)).toEqual([
    "TypeError: KV put has no option ttl. Did you mean expirationTtl (in seconds)?",
    "TypeError: KV get has no option cacheTTL. Did you mean cacheTtl (in seconds)?",
    "TypeError: KV list has no option reverse. Its options are prefix, limit, cursor",
    "TypeError: Cannot use a value of type Promise as metadata: want a JSON value",
  ]);
  expect(client.sent).toEqual([]);
  await kv.put("k", "1", { expirationTtl: 60, ttl: 5 } as object);
});

claim("each call of the unstorage driver refuses an unknown option", async (cluster) => {
  const client = cluster.client();
  const driver = createDriver({ client, prefix: "unknown:" });
  const options: object = { colour: 1 };
  const calls = {
    setItem: () => driver.setItem("k", "1", options),
    setItemRaw: () => driver.setItemRaw("k", "1", options),
    setItems: () => driver.setItems([{ key: "k", value: "1", options }]),
    getItems: () => driver.getItems([{ key: "k" }], options),
  };
  const others = [
    "hasItem",
    "getItem",
    "getItemRaw",
    "getMeta",
    "getKeys",
    "removeItem",
    "clear",
  ] as const;
  const all = [
    ...Object.values(calls),
    ...others.map((method) => () => driver[method]("k", options)),
  ];
  const errors = await Promise.all(all.map((call) => reasonOf(call())));
  expect(
    errors.map((error) => /^TypeError: (\w+) has no option colour/.exec(String(error))?.[1]),
  ).toEqual([...Object.keys(calls), ...others]);
  expect(client.sent).toEqual([]);
});

claim("what unstorage itself passes to its driver is allowed", async (cluster) => {
  const driver = createDriver({ client: cluster.client(), driver: "gyre" } as never);
  await driver.getMeta("k", { nativeOnly: false });
  await driver.getItem("k$", { nativeOnly: false });
  await driver.getItem("k", { type: "json" });
  await driver.getItemRaw("k", { type: "bytes" });
  await driver.getItems([{ key: "k" }], { type: "text" });
  await driver.getKeys("", { maxDepth: 1 });
  await driver.removeItem("k", { removeMeta: true, ttl: 5 });
  expect(await Promise.all(["a", "b"].map(driver.getItem))).toEqual([null, null]);
});

claim("no adapter stores a promise", async (cluster) => {
  const client = cluster.client();
  const promise = Promise.resolve("1") as never;
  const limits = createRateLimitStore({ client, prefix: "promise:" });
  limits.init({ windowMs: 1_000 });
  const calls = [
    createDriver({ client }).setItem("k", promise),
    createDriver({ client }).setItemRaw("k", promise),
    createKeyvStore({ client }).set("k", promise),
    createKVNamespace({ client }).put("k", promise),
    createSecondaryStorage({ client }).set("k", promise),
    sessionsOf({ client }).set("k", promise),
    limits.increment(promise),
  ];
  for (const error of await Promise.all(calls.map(reasonOf)))
    expect(String(error)).toMatch(/^TypeError: .*Promise/);
  expect(client.sent).toEqual([]);
});

claim("unstorage honours the expiries of Cloudflare's drivers", async (cluster) => {
  const client = cluster.client();
  const driver = createDriver({ client, prefix: "expiry:", ttl: 7 });
  const ttlOf = async (options: object): Promise<number> => {
    await driver.setItem("k", "1", options);
    return Number(/ttl=([\d.]+)/.exec(client.sent.at(-1)?.target ?? "")?.[1]);
  };
  const expiration = Date.now() / 1000 + 1e6;
  expect(await ttlOf({ expirationTtl: 600 })).toBe(600);
  expect(await ttlOf({ expirationTtl: "600", expiration })).toBe(600);
  expect(await ttlOf({ ttl: 5, expirationTtl: 600 })).toBe(5);
  expect(await ttlOf({ expiration })).toBeCloseTo(1e6, -4);
  expect(await ttlOf({ expiration: 0 })).toBe(7);
  for (const wrong of [{ expirationTtl: "soon" }, { expiration: Date.now() }])
    expect(String(await reasonOf(ttlOf(wrong)))).toMatch(/as expiration\w*: want .*seconds/);
  await driver.setItems([{ key: "k", value: "1" }], { expiration: 1 });
  expect(await driver.hasItem("k")).toBe(false);
});

claim("unstorage stores metadata, also with a hashed key or a large value", async (cluster) => {
  const driver = createDriver({ client: cluster.client(), prefix: "meta:", largeValues: true });
  const metadata = { owner: "a".repeat(500) };
  const large = "x".repeat(70_000);
  for (const [key, value] of [
    ["small", "1"],
    ["empty", ""],
    ["h".repeat(600), "1"],
    ["large", large],
  ] as const) {
    // The manifest grows with each of the first writes.
    for (let i = 0; i < 5; i++) await driver.setItem(key, value, { metadata });
    expect(await driver.getMeta(key)).toEqual({ size: value.length, metadata });
    await driver.setItems([{ key, value, options: { metadata: 7 } }]);
    expect(await driver.getMeta(key)).toEqual({ size: value.length, metadata: 7 });
    expect(await driver.getItem(key)).toBe(value);
  }
  const manifest = { "gyre-chunks-v1": { id: "0", bytes: 1 } };
  for (const [value, wrong] of [
    ["1", "m".repeat(1023)],
    [large, "m".repeat(511)],
    ["1", Promise.resolve(1)],
    ["1", manifest],
  ] as const) {
    const refusal = await reasonOf(driver.setItem("k", value, { metadata: wrong }));
    expect(String(refusal)).toMatch(/metadata: want/);
    expect(await driver.hasItem("k")).toBe(false);
  }
});

claim("a Keyv store refuses two instances with different namespaces", async (cluster) => {
  const attach = (store: Keyv5Store | Keyv6Store, namespaces: (string | undefined)[]) => {
    for (const namespace of namespaces) {
      store.on("error", () => undefined);
      if (namespace !== undefined) store.namespace = namespace;
    }
    return store;
  };
  const client = cluster.client();
  // The first subscriber is the program itself: Keyv 5 always sets a namespace.
  expect(await attach(createKeyv5Store({ client }), [undefined, "a"]).has("k")).toBe(false);
  for (const store of [createKeyvStore({ client }), createKeyv5Store({ client })]) {
    expect(() => attach(store, ["a", "a", "b"])).toThrow('"a" and "b"');
    expect([store.namespace, await store.has("k")]).toEqual(["a", false]);
  }
  for (const namespaces of [
    ["e", undefined],
    [undefined, "f"],
  ]) {
    const store = attach(createKeyvStore({ client }), namespaces);
    for (const error of await Promise.all([store.get("k"), store.clear()].map(reasonOf)))
      expect(String(error)).toContain("its own store");
  }
});

claim(
  "a second rate-limit store with the default prefix and window counts nothing",
  async (cluster) => {
    const client = cluster.client();
    const [first, second] = [createRateLimitStore({ client }), createRateLimitStore({ client })];
    for (const store of [first, first]) store.init({ windowMs: 77_000 });
    expect(() => second.init({ windowMs: 77_000 })).toThrow("its own prefix");
    // express-rate-limit only logs that error.
    expect(String(await reasonOf(second.increment("k")))).toContain("its own prefix");
    expect((await first.increment("k")).totalHits).toBe(1);
    createRateLimitStore({ client, namespace: "other" }).init({ windowMs: 77_000 });
  },
);

claim("one rate-limit store for two windows counts nothing", async (cluster) => {
  const store = createRateLimitStore({ client: cluster.client(), prefix: "twice:" });
  store.init({ windowMs: 1_000 });
  expect(() => store.init({ windowMs: 2_000 })).toThrow("two windows");
  expect(String(await reasonOf(store.increment("k")))).toContain("two windows");
});

claim(
  "a rate limit store counts through a wrapper that has only the client's public members",
  async (cluster) => {
    const client = new Proxy(cluster.client(), {
      get: (target, name) => {
        const member = name === "time" ? undefined : Reflect.get(target, name);
        return typeof member === "function" ? member.bind(target) : member;
      },
    });
    const store = createRateLimitStore({ client, namespace: "atomic", prefix: "wrapped:" });
    store.init({ windowMs: 60_000 });
    expect((await store.increment("k")).totalHits).toBe(1);
  },
);
