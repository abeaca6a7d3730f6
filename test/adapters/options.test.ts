import { expect } from "bun:test";
import { createSecondaryStorage } from "../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../src/adapters/cloudflare.ts";
import { createKeyv5Store, createKeyvStore } from "../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../src/adapters/unstorage.ts";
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
      "token",
      "serializer",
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
