import { afterEach, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import {
  createTestStore,
  type TestNamespace,
  type TestStore,
  type TestStoreOptions,
} from "../../../runtimes/testing.ts";
import { createSessionStore, type SessionData } from "../../../src/adapters/express-session.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import { createClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { routing } from "../../../src/client/routing/routing.ts";
import { clientBundle } from "../../support/client-bundle.ts";
import { reasonOf } from "../../support/client-world.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

const HOUR_MS = 3_600_000;
const SITE = { site: { kind: "atomic" } } as const;
const EU = { regions: { eu: 3 } };

const stores: TestStore[] = [];

async function open(options: TestStoreOptions = {}): Promise<TestStore> {
  const store = await createTestStore({ namespaces: SITE, ...options });
  stores.push(store);
  return store;
}

afterEach(() => Promise.all(stores.splice(0).map((store) => store.close())));

async function jsonAt(store: TestStore, path: string): Promise<unknown> {
  return await (await store.fetch(store.url + path)).json();
}

/** Another instance of the client's modules, as a second package has. */
async function secondCopy(): Promise<typeof createClient> {
  const directory = temporaryDirectory();
  const file = join(directory.path, "client.mjs");
  writeFileSync(file, clientBundle(["client.ts"]));
  return (await import(file).finally(() => directory.remove())).createClient;
}

/** The store's fetch with its clock, and the requests that have passed through it. */
function recording(store: TestStore): { fetch: TestStore["fetch"]; urls: string[] } {
  const urls: string[] = [];
  const fetch: TestStore["fetch"] = (input, init) => {
    urls.push(String(input));
    return store.fetch(input, init);
  };
  return { fetch: Object.assign(fetch, store.fetch), urls };
}

describe("the settings of a cluster", () => {
  test("any regions are accepted, reported back, and fixed", async () => {
    const world = { regions: { eu: 2, us: 1 } };
    const store = await open({ namespaces: { world: { kind: "atomic", policy: world } } });
    const client = store.client();
    for (let start = 0; start < 2; start++) await client.ensureNamespace("users", { policy: EU });
    await client.createNamespace("named", { policy: "eu=3" });
    expect(await jsonAt(store, "/v1/namespaces")).toMatchObject({
      namespaces: [
        { name: "default", policy: "default", placement: { n: 3 } },
        { name: "world", policy: "eu=2,us=1", placement: world },
        { name: "users", policy: "eu=3", placement: EU },
        { name: "named", policy: "eu=3", placement: EU },
      ],
    });
    expect((await client.add("n", 1, { namespace: "world" })).value).toBe(1);
    const send = (method: string, body?: object): Promise<Response> =>
      store.fetch(`${store.url}/v1/namespaces/users`, { method, body: JSON.stringify(body) });
    for (const policy of [{ regions: { us: 3 } }, { n: 3 }, "eu=2,us=1"]) {
      expect(await (await send("PUT", { policy })).json()).toMatchObject({
        code: "policy_fixed",
        detail: expect.stringContaining('"eu=3"'),
      });
    }
    await send("DELETE");
    expect(await (await send("PUT", { policy: world })).json()).toMatchObject({ placement: world });
  });

  test.each([{ regions: {} }, { regions: { EU: 3 } }, { regions: { eu: 0 } }, { n: 99 }, "eu=3"])(
    "the policy %j is refused",
    async (policy) => {
      const client = (await open()).client();
      expect(await reasonOf(client.createNamespace("bad", { policy } as never))).toMatchObject({
        status: 400,
      });
    },
  );

  test("r and w go up to the replication factor, alone, in batches and over the listener", async () => {
    const namespaces = { ...SITE, users: { policy: { regions: { eu: 2, us: 2 } } } };
    const store = await open({ namespaces });
    const remote = createClient({ endpoints: await store.listen() });
    for (const client of [store.client(), store.client({ coalesce }), remote]) {
      for (const [namespace, copies] of Object.entries({ default: 3, users: 4 })) {
        await client.put("a/../b?w=2", "1", { namespace, w: copies });
        expect(await client.getText("a/../b?w=2", { namespace, r: copies })).toBe("1");
        const puts = ["x", "y"].map((key) => client.put(key, "2", { namespace, w: 2 }));
        await Promise.all(puts);
        const tooMany = client.put("k", "3", { namespace, w: copies + 1 });
        expect(await reasonOf(tooMany)).toMatchObject({ status: 400 });
      }
      const atomic = client.put("k", "1", { namespace: "site", w: 2 });
      await expect(atomic).rejects.toThrow("w=2 is refused");
    }
    const batch = await store.fetch(`${store.url}/v1/batch/users?w=4&r=2`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({
        ops: [
          { op: "delete", key: "x" },
          { op: "get", key: "y" },
        ],
      }),
    });
    expect(await batch.json()).toMatchObject({ results: [{ status: 204 }, { status: 200 }] });
  });

  test("the namespace default takes a policy, which others then inherit", async () => {
    const policy = { regions: { eu: 3, us: 2 } };
    const store = await open({ namespaces: { default: { policy }, other: {} } });
    await store.client().put("k", "1", { w: 5 });
    expect(await jsonAt(store, "/v1/namespaces/other")).toMatchObject({
      policy: "default",
      placement: policy,
    });
  });
});

describe("after a reset", () => {
  test.each(["the store's", "another"])("a client of %s copy has its retries", async (copy) => {
    const store = await open();
    const create = copy === "another" ? await secondCopy() : createClient;
    const options = { endpoints: store.url, fetch: store.fetch, world: { chance: () => 0 } };
    const client = create({ ...options, namespace: "site" });
    const addOverLostResponse = async (): Promise<number> => {
      store.loseNextResponse();
      return (await client.add("n")).value;
    };
    const end = store.outage();
    for (let call = 0; call < 8; call++) await reasonOf(client.get("k"));
    end();
    expect(await reasonOf(addOverLostResponse())).toMatchObject({ maybeSent: true });
    await store.reset();
    expect(await addOverLostResponse()).toBe(1);
  });

  test("no endpoint is avoided", async () => {
    const store = await open();
    const { fetch, urls } = recording(store);
    const endpoints = ["http://localhost:1", "http://localhost:2"];
    const before = createClient({ endpoints, fetch, retries: 0 });
    store.outage();
    await reasonOf(createClient({ endpoints: "http://localhost:1", fetch, retries: 0 }).get("k"));
    await store.reset();
    urls.length = 0;
    for (const client of [before, createClient({ endpoints, fetch })]) await client.put("k", "1");
    expect(urls).toEqual(Array(2).fill("http://localhost:1/v1/kv/default/k"));
  });

  test("a client sends the same requests as when it was new", async () => {
    const store = await open({
      namespaces: { site: { kind: "atomic", requestsPerSecondPerNode: 10_000 } as TestNamespace },
    });
    const { fetch, urls } = recording(store);
    const client = createClient({ endpoints: store.url, fetch, routing, namespace: "site" });
    const rounds: string[][] = [];
    for (let round = 0; round < 2; round++) {
      await client.update("k", () => "1");
      await client.getMany(Array.from({ length: 20 }, (_, i) => `k${i}`));
      await store.advance(1);
      rounds.push(urls.splice(0).sort());
      await store.reset();
    }
    expect(rounds[0]).toContain(`${store.url}/v1/namespaces/site/owners`);
    expect(rounds[1]).toEqual(rounds[0] as string[]);
  });

  test("a mirror no longer waits for the end of a rate limit", async () => {
    const store = await open();
    const limited = Promise.withResolvers<void>();
    const onRetry = (error: object): void =>
      void ("retryAfterSeconds" in error && limited.resolve());
    await using mirror = await store.client().mirror("", { onRetry });
    store.rateLimit({ retryAfterSeconds: 3_600 });
    store.outage()();
    await limited.promise;
    await store.reset();
    await store.client().put("k", "1");
    await mirror.synced();
    expect(mirror.keys()).toEqual(["k"]);
  });

  test.each(["fixed", "sliding"] as const)("a %s limiter counts anew", async (algorithm) => {
    const store = await open();
    const client = store.client({ namespace: "site" });
    const limiter = createRateLimiter(client, {
      algorithm,
      prefix: "limit:",
      limit: 1,
      windowSeconds: 600,
    });
    const isAllowed = async (): Promise<boolean> => (await limiter.limit("k")).allowed;
    for (let round = 0; round < 2; round++) {
      expect([await isAllowed(), await isAllowed()]).toEqual([true, false]);
      await store.reset();
    }
  });
});

describe.each([24, -24 * 365])("with the store's clock %d hours from Date", (hours) => {
  const openAway = (): Promise<TestStore> => open({ now: Date.now() + hours * HOUR_MS });
  const hoursUntil = (date: Date | string | null | undefined): number =>
    Math.round((new Date(date ?? 0).getTime() - Date.now()) / HOUR_MS);

  test("a session that is loaded and saved keeps the rest of its time", async () => {
    class Store {
      createSession = (_request: unknown, data: object): object => data;
      emit = (): boolean => false;
    }
    const store = await openAway();
    const sessions = createSessionStore({ Store }, { client: store.client(), namespace: "site" });
    const get = promisify(sessions.get<SessionData>);
    const set = promisify<string, SessionData, void>(sessions.set);
    await set("id", { cookie: { expires: new Date(Date.now() + 5 * HOUR_MS) } });
    await store.advance(2 * HOUR_MS);
    const loaded = (await get("id")) as SessionData;
    expect(hoursUntil(loaded.cookie.expires)).toBe(3);
    await set("id", loaded);
    await store.advance(2 * HOUR_MS);
    expect(await get("id")).not.toBeNull();
    await store.advance(2 * HOUR_MS);
    expect(await get("id")).toBeNull();
  });

  test("a rate limit's resetTime is a time of Date", async () => {
    const store = await openAway();
    const hits = createRateLimitStore({ client: store.client(), namespace: "site" });
    hits.init({ windowMs: 5 * HOUR_MS });
    expect(hoursUntil((await hits.increment("k")).resetTime)).toBe(5);
    await store.advance(2 * HOUR_MS);
    expect(hoursUntil((await hits.get("k"))?.resetTime)).toBe(3);
  });

  test("each test store may have a rate limit with the default prefix", async () => {
    for (const store of [await openAway(), await openAway()]) {
      const hits = createRateLimitStore({ client: store.client(), namespace: "site" });
      hits.init({ windowMs: HOUR_MS });
      expect((await hits.increment("k")).totalHits).toBe(1);
    }
  });

  test("unstorage's expiration is a time of Date", async () => {
    const store = await openAway();
    const driver = createDriver({ client: store.client() });
    await driver.setItem("k", "1", { expiration: Math.floor(Date.now() / 1000) + 5 * 3_600 });
    await store.advance(2 * HOUR_MS);
    expect(Math.round(Number((await driver.getMeta("k", {}))?.ttl) / 3_600)).toBe(3);
  });
});
