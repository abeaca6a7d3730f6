import { expect } from "bun:test";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createKeyv5Store, createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import { firstWarningsOf } from "../../support/warnings.ts";
import { withCluster } from "./cluster.ts";
import { logged, sessionsOf } from "./hosts.ts";

const claim = withCluster();

claim("each adapter warns once of each option that it ignores, by name", async (cluster) => {
  class Options {
    readonly client = cluster.client();
    readonly namespace = "atomic";
    readonly unset = undefined;
    readonly scanCount = 100;
    get serializer(): object {
      return JSON;
    }
    method(): void {
      // Not an option.
    }
  }
  const creators = [
    createSecondaryStorage,
    createKVNamespace,
    createKeyvStore,
    createRateLimitStore,
    createDriver,
    sessionsOf,
  ];
  for (const create of creators) {
    const options = Object.create(Object.assign(new Options(), { token: "t" }));
    const lines = await logged("warn", () => [create(options), create(options)]);
    expect(lines.map((line) => /option (\w+)/.exec(line)?.[1])).toEqual([
      "scanCount",
      "serializer",
      "token",
    ]);
  }
});

claim("options that are honoured cause no warning", async () => {
  const shared = { endpoints: "http://node", prefix: "p:", atomic: true, timeoutMs: 1, ttl: 1 };
  const create = () => [sessionsOf({ ...shared, disableTouch: true }), createDriver(shared)];
  expect(await logged("warn", create)).toEqual([]);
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

claim("a KV call warns of an unknown option, but not of unstorage's ttl", async (cluster) => {
  const kv = createKVNamespace({ client: cluster.client(), namespace: "default" });
  const asUnstorage = { expirationTtl: 60, ttl: 5 };
  expect(await firstWarningsOf(() => kv.put("k", "1", asUnstorage))).toEqual([]);
  const lines = await firstWarningsOf(async () => {
    await kv.put("k", "1", { ttl: 60 } as object);
    await kv.getWithMetadata("k", { cacheTTL: 60 } as object);
    await kv.list({ reverse: true } as object);
  });
  expect(lines).toEqual([
    "gyre/cloudflare: put ignores the option ttl. Did you mean expirationTtl (in seconds)?",
    "gyre/cloudflare: get ignores the option cacheTTL. Did you mean cacheTtl (in seconds)?",
    "gyre/cloudflare: list ignores the option reverse. Its options are prefix, limit, cursor",
  ]);
});

claim("each call of the unstorage driver warns of an unknown option", async (cluster) => {
  const driver = createDriver({ client: cluster.client(), prefix: "unknown:" });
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
  const lines = await firstWarningsOf(async () => {
    for (const call of Object.values(calls)) await call();
    for (const method of others) await driver[method]("k", options);
  });
  expect(lines.map((line) => /: (\w+) ignores the option colour/.exec(line)?.[1])).toEqual([
    ...Object.keys(calls),
    ...others,
  ]);
});

claim("what unstorage itself passes to its driver causes no warning", async (cluster) => {
  const driver = createDriver({ client: cluster.client(), driver: "gyre" } as never);
  const lines = await firstWarningsOf(async () => {
    await driver.getMeta("k", { nativeOnly: false });
    await driver.getItem("k$", { nativeOnly: false });
    await driver.getKeys("", { maxDepth: 1 });
    await driver.removeItem("k", { removeMeta: true, ttl: 5 });
    await Promise.all(["a", "b"].map(driver.getItem));
  });
  expect(lines).toEqual([]);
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
    expect(await firstWarningsOf(async () => expect(await ttlOf(wrong)).toBe(7))).toHaveLength(1);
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
    ["1", 1n],
    ["1", manifest],
  ] as const) {
    const lines = await firstWarningsOf(() => driver.setItem("k", value, { metadata: wrong }));
    expect(lines).toEqual([expect.stringContaining("ignores the option metadata")]);
    expect(await driver.getMeta("k")).toEqual({ size: value.length });
  }
});

claim("a Keyv store warns if two instances give it different namespaces", async (cluster) => {
  const warningsOf = (
    create: typeof createKeyvStore | typeof createKeyv5Store,
    namespaces: (string | undefined)[],
  ) =>
    logged("warn", async () => {
      const store = create({ client: cluster.client() });
      for (const namespace of namespaces) {
        store.on("error", () => undefined);
        if (namespace !== undefined) store.namespace = namespace;
      }
      await store.get("k");
    });
  expect(await warningsOf(createKeyvStore, ["a", "a"])).toEqual([]);
  // The first subscriber is the program itself: Keyv 5 always sets a namespace.
  expect(await warningsOf(createKeyv5Store, [undefined, "a"])).toEqual([]);
  expect(await warningsOf(createKeyv5Store, ["a", "b"])).toEqual([
    expect.stringContaining('"a" and "b"'),
  ]);
  for (const namespaces of [
    ["c", "d"],
    ["e", undefined],
    [undefined, "f"],
  ])
    expect(await warningsOf(createKeyvStore, namespaces)).toHaveLength(1);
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
    const store = createRateLimitStore({ client, namespace: "atomic" });
    store.init({ windowMs: 60_000 });
    expect((await store.increment("k")).totalHits).toBe(1);
  },
);
