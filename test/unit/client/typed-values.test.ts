/** Results that are passed back as options, a caller's slips, and `isOutcomeUnknown`. The compiler checks the types. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { z } from "zod";
import { createTestStore, type TestStore } from "../../../runtimes/testing.ts";
import { createClient, type GyreClient, isOutcomeUnknown } from "../../../src/client/client.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { reasonOf } from "../../support/client-world.ts";

let store: TestStore;
let client: GyreClient;

beforeAll(async () => {
  const namespaces = { site: { kind: "atomic", defaultTtlSeconds: 60 } } as const;
  store = await createTestStore({ namespaces });
  client = store.client();
});
beforeEach(() => store.reset());
afterAll(() => store.close());

test("a function that changes its argument and asks for no write is refused", async () => {
  const site = store.client({ namespace: "site" });
  await site.put("k", '{ "list": [1.0, 106242075399214372653] }');
  for (const call of [
    () => site.updateJson<{ list: number[] }>("k", (old) => void old?.list.push(2)),
    () => site.update("k", ([old]) => void old?.bytes.fill(0)),
    () => site.transact(["k"], ([entry]) => Object.assign(entry, { value: "new" })),
  ])
    expect(String(await reasonOf(call()))).toMatch(/^TypeError.*changed its argument/);
  for (const key of ["k", "missing"]) {
    expect(await site.updateJson(key, () => undefined)).toBeUndefined();
    expect(await site.update(key, () => undefined)).toBeUndefined();
    expect(await site.transact([key], () => undefined)).toBeUndefined();
  }
});

describe("a result that is passed back", () => {
  test("keeps a value that never expires from getting the default TTL", async () => {
    const site = store.client({ namespace: "site" });
    await site.put("never", "1", { ttl: 0 });
    const { expires } = await site.add("never");
    await site.put("put", "1", { expires });
    await site.add("add", 1, { expires });
    await site.updateJson("update", () => 1, { expires });
    await site.batch([{ op: "put", key: "batch", text: "1", expires }]);
    for (const key of ["touch", "both"]) await site.put(key, "1");
    await site.touch("touch", { expires });
    await site.getAndTouch("both", { expires });
    await store.advance(120_000);
    expect(await site.count()).toBe(7);
  });

  test("never makes a write unconditional", async () => {
    const { etag } = await client.put("a", "1");
    await client.put("a", "2", { ifMatch: etag });
    expect(await reasonOf(client.delete("a", { ifMatch: etag }))).toMatchObject({ status: 412 });
    expect(await reasonOf(client.delete("a", { ifMatch: null }))).toBeInstanceOf(TypeError);
    expect(await client.get("a", { ifNoneMatch: null })).toMatchObject({ status: "found" });
  });
});

test("isOutcomeUnknown is true for each write that may have been stored", async () => {
  const unknown = async (write: Promise<unknown>) => isOutcomeUnknown(await reasonOf(write));
  const once = store.client({ retries: 0 });
  store.loseNextResponse();
  expect(await unknown(once.put("a", "1"))).toBe(true);
  expect(await unknown(once.put("a", "2", { ifNoneMatch: "*" }))).toBe(false);
  expect(await unknown(once.putJson("a", Number.NaN))).toBe(false);
  expect(await unknown(once.putJson("a", 1 as never, { schema: z.string() }))).toBe(false);
  const end = store.outage();
  expect(await unknown(once.put("a", "3"))).toBe(false);
  end();

  const gatewayTimeout = () => Promise.resolve(new Response("no", { status: 504 }));
  const proxied = createClient({ endpoints: store.url, fetch: gatewayTimeout, retries: 0 });
  expect(await unknown(proxied.put("a", "4"))).toBe(true);
  const aborting = new AbortController();
  const aborted = once.put("a", "5", { signal: aborting.signal });
  aborting.abort("for any reason");
  expect(await unknown(aborted)).toBe(true);
});

test("a message names the slip", async () => {
  const limit = Number.POSITIVE_INFINITY;
  const options = { algorithm: "fixed", limit, windowSeconds: 1, prefix: "a:" } as const;
  expect(() => createRateLimiter(client, options)).toThrow("Cannot use Infinity as limit");
  const listed = client.listPage({ delimiter: ":" } as object);
  expect(String(await reasonOf(listed))).toContain("Lists have no folders");
});
