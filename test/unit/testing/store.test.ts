import { afterEach, describe, expect, test } from "bun:test";
import {
  createTestStore,
  type TestStore,
  type TestStoreOptions,
} from "../../../runtimes/testing.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createClient, GyreConnectionError, type WatchEvent } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { tryLock } from "../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { equalBytes } from "../../../src/core/base/bytes.ts";
import { reasonOf } from "../../support/client-world.ts";

const YEAR_MS = 365 * 86_400_000;
const START_MS = Date.UTC(2001, 0, 1);
const NAMESPACES = {
  site: { kind: "atomic", transactions: true },
  hits: { kind: "counters", windowSeconds: 3_600 },
} as const;

let stores: TestStore[] = [];
let complaints: string[] = [];

async function open(options: TestStoreOptions = {}): Promise<TestStore> {
  const complain = (event: string, { lateMs = Number.NaN }: { lateMs?: number }): void => {
    // A loaded machine does stall this process, but not for the minutes that a test skips.
    if (!(lateMs < 60_000)) complaints.push(event);
  };
  const log = { info: () => undefined, warn: complain, error: complain };
  const store = await createTestStore({ namespaces: NAMESPACES, log, ...options });
  stores.push(store);
  return store;
}

afterEach(async () => {
  await Promise.all(stores.map((store) => store.close()));
  const found = complaints;
  [stores, complaints] = [[], []];
  expect(found).toEqual([]);
});

async function next(events: AsyncIterator<WatchEvent>, type: string): Promise<WatchEvent> {
  for (;;) {
    const { value } = await events.next();
    if (value.type === type) return value;
  }
}

describe("a test store", () => {
  test("shares neither keys, time nor faults with another", async () => {
    const [one, other] = await Promise.all([open(), open()]);
    await one.client().put("k", "1");
    await one.advance(YEAR_MS);
    one.outage();
    expect(await other.client().getText("k")).toBeUndefined();
    expect(one.now() - other.now()).toBeGreaterThan(YEAR_MS / 2);
  });

  test("stores a large value", async () => {
    const store = await open({ namespaces: { default: { valueBytesMax: 8_000_000 } } });
    const bytes = Uint8Array.from({ length: 3_000_001 }, (_, i) => i * 7);
    await store.client().put("k", bytes);
    const got = await store.client().get("k");
    expect(got.status === "found" && equalBytes(got.value.bytes, bytes)).toBe(true);
  });

  test("is empty after a reset, for the clients, watches and listener from before", async () => {
    const store = await open();
    const client = store.client({ namespace: "site" });
    const url = await store.listen();
    await client.put("old", "1");
    await client.createNamespace("extra");
    await using mirror = await client.mirror("");
    store.outage();
    store.rateLimit();
    store.loseNextResponse();
    await store.reset();
    await client.put("new", "2");
    await mirror.synced();
    expect(mirror.keys()).toEqual(["new"]);
    const remote = createClient({ endpoints: url });
    expect(await remote.getText("new", { namespace: "site" })).toBe("2");
    expect(await reasonOf(remote.get("k", { namespace: "extra" }))).toMatchObject({
      code: "namespace_not_found",
    });
  });

  test("ends its mirrors and refuses calls after `await using`", async () => {
    const store = await open();
    const mirror = await store.client().mirror("");
    {
      await using _ = store;
    }
    expect(await reasonOf(mirror.closed)).toMatchObject({ code: "node_closed" });
    expect(await reasonOf(store.client().get("k"))).toMatchObject({ code: "node_closed" });
    await expect(store.advance(1)).rejects.toThrow("closed");
    expect(() => store.outage()).toThrow("closed");
  });

  test("listens without replacing the process's globals", async () => {
    const before = [Request, Response];
    const store = await open();
    expect(await store.listen()).toBe(await store.listen());
    expect([Request, Response]).toEqual(before);
  });
});

describe.each([3_600_000, YEAR_MS])("an advance of %d ms", (ms) => {
  test("ends TTLs, and leaves the other keys", async () => {
    const store = await open({ now: new Date(START_MS) });
    for (const namespace of ["default", "site"]) {
      const client = store.client({ namespace, coalesce });
      await client.put("short", "1", { ttl: ms / 1000 - 1 });
      await client.put("long", "2", { ttl: ms / 1000 + 600 });
      await store.advance(ms);
      expect([await client.getText("short"), await client.getText("long")]).toEqual([
        undefined,
        "2",
      ]);
      await client.put("short", "3");
    }
    expect(Math.floor((store.now() - START_MS) / ms)).toBe(2);
  });

  test("ends a lease, for the node and for its holder", async () => {
    const store = await open();
    const client = store.client({ namespace: "site" });
    const lock = await tryLock(client, "job", { leaseMs: 600_000 });
    expect(await tryLock(client, "job")).toBeUndefined();
    await store.advance(ms);
    expect(lock?.signal.aborted).toBe(true);
    expect(await (await tryLock(client, "job"))?.release()).toBe(true);
  });

  test.each(["fixed", "sliding", "local"] as const)("frees a %s limiter", async (algorithm) => {
    const store = await open({ now: START_MS });
    const client = store.client({ namespace: algorithm === "local" ? "hits" : "site" });
    const window = algorithm === "local" ? {} : { windowSeconds: 600 };
    const limiter = createRateLimiter(client, {
      algorithm,
      prefix: "limit:",
      limit: 1,
      ...window,
    } as never);
    const isAllowed = async () => (await limiter.limit("k")).allowed;
    expect([await isAllowed(), await isAllowed()]).toEqual([true, false]);
    await store.advance(2 * ms);
    expect(await isAllowed()).toBe(true);
  });

  test("gives a watch its expiry event and keeps a mirror fresh, without a reconnect", async () => {
    const store = await open({ now: START_MS });
    const client = store.client();
    const retried: unknown[] = [];
    const onRetry = (error: unknown): void => void retried.push(error);
    await client.put("short", "1", { ttl: 600 });
    await client.put("long", "2", { ttl: ms / 1000 + 600 });
    await using mirror = await client.mirror("", { maxStaleMs: 60_000, onRetry });
    const events = client.watch({ prefix: "", expiries: true, onRetry });
    await next(events, "sync");
    const expired = next(events, "delete");
    await store.advance(ms);
    expect(mirror.keys()).toEqual(["long"]);
    expect(await expired).toMatchObject({ key: "short" });
    expect(retried).toEqual([]);
    await events.return();
  });

  test("moves an adapter that has only the store's fetch, and a client over the listener", async () => {
    const store = await open({ now: START_MS });
    const kv = createKVNamespace({ endpoints: store.url, fetch: store.fetch });
    await kv.put("k", "1", { expiration: Math.floor(store.now() / 1000) + 600 });
    const remote = createClient({ endpoints: await store.listen(), namespace: "site" });
    await remote.add("n");
    await store.advance(ms);
    expect(await kv.get("k")).toBeNull();
    expect((await remote.add("n")).value).toBe(2);
  });
});

test("a lock is renewed through advances that are shorter than its lease", async () => {
  const store = await open();
  const client = store.client({ namespace: "site" });
  const lock = await tryLock(client, "job", { leaseMs: 600_000 });
  for (let step = 0; step < 4; step++) await store.advance(300_000);
  expect(await tryLock(client, "job")).toBeUndefined();
  expect(await lock?.release()).toBe(true);
});

test("a lock is lost in an advance that is only just longer than its lease", async () => {
  const store = await open();
  const client = store.client({ namespace: "site" });
  const lock = await tryLock(client, "job", { leaseMs: 15_000 });
  await store.advance(15_001);
  expect(lock?.signal.aborted).toBe(true);
  expect(await (await tryLock(client, "job"))?.release()).toBe(true);
});

describe("faults", () => {
  test("an outage refuses requests unsent, and a mirror catches up after it", async () => {
    const store = await open();
    const client = store.client({ retries: 0 });
    const broken = Promise.withResolvers<unknown>();
    await using mirror = await client.mirror("", { onRetry: broken.resolve });
    const remote = createClient({ endpoints: await store.listen(), retries: 0 });
    const [end, endOther] = [store.outage(), store.outage()];
    endOther();
    expect(await broken.promise).toBeInstanceOf(GyreConnectionError);
    expect(await reasonOf(client.put("k", "1"))).toMatchObject({ maybeSent: false });
    expect(await reasonOf(remote.get("k"))).toBeInstanceOf(GyreConnectionError);
    await store.putConcurrently("other", ["a", "b"]);
    end();
    expect(await client.getText("k")).toBeUndefined();
    await mirror.synced();
    expect(mirror.keys()).toEqual(["other"]);
  });

  test("a lost response is that of the next write that is stored", async () => {
    const store = await open();
    const client = store.client();
    store.loseNextResponse();
    await client.batch([{ op: "get", key: "k" }]);
    await client.getTogether(["k"], { namespace: "site" });
    expect(await reasonOf(client.put("k", "0", { ifMatch: '"0"' }))).toMatchObject({ status: 412 });
    expect(await reasonOf(client.put("k", "1"))).toMatchObject({ maybeSent: true });
    expect(await client.getText("k")).toBe("1");
    await client.put("k", "2");
  });

  test("an atomic write whose response is lost counts once", async () => {
    const store = await open();
    store.loseNextResponse();
    expect((await store.client({ namespace: "site" }).add("n")).value).toBe(1);
    store.loseNextResponse();
    const once = store.client({ namespace: "site", retries: 0 });
    expect(await reasonOf(once.add("n"))).toMatchObject({ maybeSent: true });
    expect(await once.getText("n")).toBe("2");
  });

  test("a rate limit is the node's 429, and stores nothing", async () => {
    const store = await open();
    const end = store.rateLimit();
    expect(await reasonOf(store.client().put("k", "1"))).toMatchObject({
      status: 429,
      code: "rate_limited",
      retryAfterSeconds: 60,
    });
    end();
    expect(await store.client().getText("k")).toBeUndefined();
    store.rateLimit({ retryAfterSeconds: 7 });
    const response = await store.fetch(`${store.url}/v1/kv/default/k`);
    expect([response.status, response.headers.get("retry-after")]).toEqual([429, "7"]);
  });

  test("concurrent values replace what the key had, even under a rate limit", async () => {
    const store = await open();
    for (const values of [
      ["a", "b"],
      ["c", "d", "e"],
    ]) {
      const end = store.rateLimit();
      await store.putConcurrently("k", values);
      end();
      const got = await store.client().get("k", { conflict: "siblings" });
      const texts = got.status === "siblings" && got.values.map((value) => value.text());
      expect(texts).toEqual(values.toReversed());
    }
  });
});

describe("bad input", () => {
  test.each([
    [null, "options of createTestStore"],
    [{ namespace: {} }, "did you mean namespaces?"],
    [{ namespaces: ["site"] }, "as namespaces"],
    [{ namespaces: { site: "atomic" } }, 'settings of "site"'],
    [{ namespaces: { site: { kind: "atom" } } }, 'namespace "site"'],
    [{ now: "2030-01-01" }, "as now"],
    [{ now: new Date(Number.NaN) }, "NaN"],
    [{ now: -1 }, "years 1970 to 2999"],
    [{ log: true }, "such as console"],
  ])("createTestStore refuses %j", async (options, message) => {
    await expect(createTestStore(options as never)).rejects.toThrow(message);
  });

  test("the methods refuse wrong arguments", async () => {
    const store = await open();
    for (const ms of [-1, Number.NaN, Number.POSITIVE_INFINITY])
      await expect(store.advance(ms)).rejects.toThrow(RangeError);
    await expect(store.advance("1h" as never)).rejects.toThrow("want milliseconds");
    expect(() => store.rateLimit({ retryAfterSeconds: 0.5 })).toThrow("whole number");
    expect(() => store.rateLimit(5 as never)).toThrow("retryAfterSeconds");
    expect(() => store.client({ endpoints: "http://a" } as never)).toThrow("createClient");
    await expect(store.putConcurrently("k", ["a"])).rejects.toThrow("two or more");
    await expect(store.putConcurrently("k", "ab" as never)).rejects.toThrow("an array");
    const atomic = store.putConcurrently("k", ["a", "b"], { namespace: "site" });
    await expect(atomic).rejects.toThrow("only a plain namespace");
  });

  // The fake timers of node:test begin at 0.
  test.each([0, Date.UTC(2999, 0)])("a store works at the time %d", async (now) => {
    const client = (await open({ now })).client({ namespace: "site" });
    await client.put("k", "1", { ttl: 600 });
    const got = await client.get("k");
    expect(got.status === "found" && Math.floor((got.value.expires ?? 0) / 3_600)).toBe(
      now / 3_600_000,
    );
  });
});
