/** Schemas, results that are passed back as options, and `isOutcomeUnknown`. The compiler checks the types. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { inspect } from "node:util";
import { z } from "zod";
import { createTestStore, type TestStore } from "../../../runtimes/testing.ts";
import {
  createClient,
  type GyreClient,
  GyreSchemaError,
  isOutcomeUnknown,
} from "../../../src/client/client.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { reasonOf } from "../../support/client-world.ts";

const schema = z.object({
  name: z.string(),
  cents: z.number().transform((euros) => euros * 100),
  plan: z.enum(["free", "pro"]).default("free"),
});
const ANN = { name: "Ann", cents: 2 };
const ANN_READ = { name: "Ann", cents: 200, plan: "free" } as const;

let store: TestStore;
let client: GyreClient;

beforeAll(async () => {
  const namespaces = { site: { kind: "atomic", defaultTtlSeconds: 60 } } as const;
  store = await createTestStore({ namespaces });
  client = store.client();
});
beforeEach(() => store.reset());
afterAll(() => store.close());

describe("a schema", () => {
  test("gives a read its type and its output, and a write stores the input", async () => {
    await client.putJson("a", ANN, { schema });
    const read: z.output<typeof schema> | undefined = await client.getJson("a", { schema });
    expect(read).toEqual(ANN_READ);
    expect(await client.getJson<unknown>("a")).toEqual(ANN);
    expect(await client.getJson("missing", { schema })).toBeUndefined();
    await client.putJson<{ name: string }>("b", { name: "typed without a schema" });
  });

  test("refuses a write, and its error names the key and the place but not the value", async () => {
    const refusing = schema.extend({ name: z.string().refine(async () => false, "bad: secret") });
    const error = await reasonOf(client.putJson("a", ANN, { schema: refusing }));
    expect(error).toBeInstanceOf(GyreSchemaError);
    expect(String(error)).toContain('new value of "a" does not match the schema, at name');
    expect(inspect(error)).not.toContain("bad: secret");
    expect((error as GyreSchemaError).issues[0]?.message).toBe("bad: secret");
    // @ts-expect-error: `cents` is missing.
    const incomplete = client.putJson("a", { name: "Ann" }, { schema });
    expect(await reasonOf(incomplete)).toBeInstanceOf(GyreSchemaError);
    expect(await client.getText("a")).toBeUndefined();
  });

  test("refuses a value that could not be read back", async () => {
    const dated = client.putJson("a", new Date(), { schema: z.date() });
    expect(String(await reasonOf(dated))).toContain("at its top level");
  });

  test("refuses a stored value in a read and in an update", async () => {
    await client.putJson("a", { name: 7 });
    expect(String(await reasonOf(client.getJson("a", { schema })))).toContain("stored value");
    const update = client.updateJson("a", () => ANN, { schema });
    expect(await reasonOf(update)).toBeInstanceOf(GyreSchemaError);
  });

  test("neither drops nor transforms a field in an update, and checks the new value", async () => {
    await client.putJson("a", { ...ANN, newer: true });
    await client.updateJson("a", (old) => old && { ...old, cents: old.cents + 1 }, { schema });
    // @ts-expect-error: there is no such plan.
    const wrong = client.updateJson("a", () => ({ ...ANN, plan: "gold" }), { schema });
    expect(String(await reasonOf(wrong))).toContain("at plan");
    expect(await client.getJson<unknown>("a")).toEqual({ name: "Ann", cents: 3, newer: true });
  });

  test("makes getOrSet replace a cached value that fails, and store no such load", async () => {
    const tenant = client.with({ prefix: "t:1:" });
    const options = { ttl: 60, schema };
    await tenant.putJson("a", { name: 7 });
    const loaded: z.output<typeof schema> = await tenant.getOrSet("a", () => ANN, options);
    expect(loaded).toEqual(ANN_READ);
    expect(await tenant.getOrSet("a", () => ({ ...ANN, cents: 9 }), options)).toEqual(ANN_READ);
    const wrong = tenant.getOrSet("b", () => ({}) as never, options);
    expect(await reasonOf(wrong)).toMatchObject({ name: "GyreSchemaError", key: "b" });
    expect(await tenant.getText("b")).toBeUndefined();
  });

  test("is refused if it is none, also where no value would be checked", async () => {
    const options = { schema: { parse: String } as never };
    for (const call of [
      () => client.getJson("a", options),
      () => client.putJson("a", 1, options),
      () => client.updateJson("a", () => undefined, options),
      () => client.getOrSet("a", () => 1, { ...options, ttl: 1 }),
    ]) {
      expect(String(await reasonOf(call()))).toContain("want a Standard Schema");
    }
  });
});

test("an update function that changes its argument and returns nothing is refused", async () => {
  await client.putJson("a", { items: [1] });
  const update = client.updateJson<{ items: number[] }>("a", (old) => void old?.items.push(2));
  expect(String(await reasonOf(update))).toContain("return the new value");
  expect(await client.updateJson("a", () => undefined)).toBeUndefined();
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
  expect(await unknown(once.putJson("a", 1 as never, { schema }))).toBe(false);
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
