/** The options of `with`, and what a tenant's client shares with others. */
import { afterAll, beforeEach, expect, test } from "bun:test";
import { createTestStore } from "../../../../runtimes/testing.ts";
import { createClient, type WithOptions } from "../../../../src/client/client.ts";
import { acquireLock, tryLock } from "../../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../../src/client/coordination/rate-limit.ts";
import { reasonOf } from "../../../support/client-world.ts";
import { keyOf, ScriptedMachines } from "../routing/scripted-machines.ts";

const store = await createTestStore({
  namespaces: {
    atomic: { kind: "atomic" },
    counters: { kind: "counters", windowSeconds: 3_600 },
  },
});
afterAll(store.close);
beforeEach(store.reset);

const root = store.client({ namespace: "atomic" });
const one = root.with({ prefix: "t:1:" });
const ten = root.with({ prefix: "t:10:" });
const namesOf = async (client = root) => (await client.listPage()).keys.map(({ name }) => name);

test.each<[unknown, string]>([
  [undefined, "as options"],
  ["t:1:", "as options"],
  [{}, "without a prefix or a namespace"],
  [{ prefix: undefined }, "as prefix"],
  [{ namespace: "atomic", prefix: undefined }, "as prefix"],
  [{ namespace: undefined, prefix: "t:1:" }, "as namespace"],
  [{ prefix: 7 }, "as prefix"],
  [{ namespace: "atomic", prefix: "" }, "empty prefix"],
  [{ namespace: "", prefix: "t:1:" }, "empty namespace"],
  [{ prefix: "user:1" }, "ends in a letter or digit"],
  [{ prefix: `t:${undefined}:` }, "is missing"],
  [{ prefix: `${null}/` }, "is missing"],
  [{ prefix: `t:${Number.NaN}:cache:` }, "is missing"],
  [{ prefix: `t:${Promise.resolve(1)}:` }, "is missing"],
  [{ prefix: "t:\ud83d" }, "lone surrogate"],
  [{ prefix: "t:1:", token: "other" }, "no option token"],
])("with refuses options that would not confine (%#)", (options, words) => {
  expect(() => root.with(options as WithOptions)).toThrow(TypeError);
  expect(() => root.with(options as WithOptions)).toThrow(words);
});

test("a nested with only narrows", () => {
  const fixed = one.with({ namespace: "default" }).with({ prefix: "dev-null:" });
  expect([fixed.namespace, fixed.prefix]).toEqual(["default", "t:1:dev-null:"]);
  expect(fixed.with({ namespace: "default" }).prefix).toBe(fixed.prefix);
  expect(() => fixed.with({ namespace: "atomic" })).toThrow("has confined");
  expect([root.namespace, root.prefix]).toEqual(["atomic", ""]);
});

// The path /v1/kv/./atomic/a is that of the key "a".
test.each([".", "..", ""])(
  "the namespace %j does not turn a prefix into a namespace",
  async (namespace) => {
    await root.put("a", "other");
    const tenant = root.with({ prefix: "atomic/" });
    expect(await reasonOf(tenant.getText("a", { namespace }))).toBeInstanceOf(TypeError);
  },
);

test("a key that is not a string does not become one", async () => {
  const key = undefined as never;
  for (const call of [one.put(key, "x"), one.batch([{ op: "put", key, text: "x" }])].map(reasonOf))
    expect(await call).toBeInstanceOf(TypeError);
  expect(await namesOf()).toEqual([]);
});

test("the empty key is the prefix itself, and is erased with the tenant", async () => {
  await Promise.all([one.put("", "own"), one.put("a", "own"), ten.put("", "other")]);
  expect([await namesOf(one), await one.getText("")]).toEqual([["", "a"], "own"]);
  expect(await reasonOf(one.deleteAll({}))).toBeInstanceOf(TypeError);
  expect(await one.deleteAll({ all: true })).toBe(2);
  expect(await namesOf()).toEqual(["t:10:"]);
});

test("another tenant's cursor, context and idempotency key lead to none of its keys", async () => {
  const namespace = "default";
  const { context } = await ten.put("a", "other", { namespace });
  await ten.put("b", "other", { namespace });
  const { cursor } = await ten.listPage({ namespace, limit: 1 });
  const listed = await reasonOf(one.listPage({ namespace, cursor }));
  expect(listed).toMatchObject({ code: "invalid_cursor" });
  const written = await reasonOf(one.put("a", "own", { namespace, context }));
  expect(written).toMatchObject({ code: "invalid_context" });
  const call = { idempotencyKey: "same" };
  await ten.add("n", 10, call);
  expect((await one.add("n", 1, call)).value).toBe(1);
});

test("a watch reports only its tenant's changes, also from another's position", async () => {
  await using other = ten.watch();
  const { id } = (await other.next()).value as { readonly id: string };
  await ten.put("early", "other");
  const seen: string[] = [];
  for await (const event of one.watch({ lastEventId: id })) {
    if (event.type === "sync" && seen.length > 1) continue;
    seen.push("key" in event ? `${event.type} ${event.key}` : event.type);
    if (event.type === "delete") break;
    if (event.type === "put") await one.delete("a");
    if (event.type === "sync") await ten.put("a", "other").then(() => one.put("a", "own"));
  }
  expect(seen).toEqual(["reset", "sync", "put a", "delete a"]);
});

test("a page with another tenant's key is an error", async () => {
  await root.put("t:10:a", "other");
  const fetch = (url: string, init: RequestInit) => store.fetch(url.replace(/\?.*/, ""), init);
  const tenant = createClient({ endpoints: store.url, fetch }).with({ prefix: "t:1:" });
  await expect(tenant.listPage({ namespace: "atomic" })).rejects.toThrow("outside the client's");
});

test("a session's tenant is part of the session", async () => {
  const session = root.session();
  const tenant = session.with({ namespace: "default", prefix: "t:1:" });
  await tenant.put("a", "own");
  expect(session.token).not.toBeNull();
  expect(tenant.token).toBe(session.token);
});

test("a key that a tenant has written bypasses caches for its parent, and not for a neighbour", async () => {
  const bypasses: boolean[] = [];
  const fetch = (url: string, init: RequestInit) => {
    if (init.method === "GET") bypasses.push(init.cache === "no-store");
    return store.fetch(url, init);
  };
  const parent = createClient({ endpoints: store.url, namespace: "atomic", fetch });
  const tenant = parent.with({ prefix: "t:1:" });
  await tenant.put("a", "own");
  await tenant.batch([{ op: "put", key: "b", text: "own" }]);
  await tenant.transaction().put("c", "own").commit();
  for (const key of ["a", "b", "c"]) {
    await tenant.get(key);
    await parent.get(`t:1:${key}`);
    await parent.with({ prefix: "t:10:" }).get(key);
    expect(bypasses.splice(0)).toEqual([true, true, false]);
  }
});

test("a tenant routes by whole keys, with what its parent has learned", async () => {
  const machines = new ScriptedMachines();
  const tenant = (await machines.warmClient()).with({ prefix: "key-" });
  const lookups = machines.lookups.length;
  const wholeKeys = [0, 1].map((stripe) => [0, 1, 2, 3].map((nth) => keyOf(stripe, nth)));
  const gets = wholeKeys.flat().map((key) => ({ op: "get", key: key.slice(4) }) as const);
  await machines.reached(() => tenant.batch(gets));
  expect(machines.requests.map(({ keys }) => keys)).toEqual(wholeKeys);
  expect(machines.lookups.length).toBe(lookups);
});

test("tenants have their own locks and limits", async () => {
  await using _other = await acquireLock(ten, "job");
  await using own = await tryLock(one, "job");
  expect([own !== undefined, await namesOf()]).toEqual([true, ["t:10:job", "t:1:job"]]);
  for (const kind of [
    { algorithm: "fixed", windowSeconds: 60 },
    { algorithm: "sliding", windowSeconds: 60 },
    { algorithm: "local", namespace: "counters" },
  ] as const) {
    const options = { ...kind, limit: 1, prefix: `${kind.algorithm}:` };
    const allowed = async (tenant = one) =>
      (await createRateLimiter(tenant, options).limit("ada")).allowed;
    expect(await Promise.all([allowed(ten), allowed()])).toEqual([true, true]);
    expect([await allowed(ten), await allowed()]).toEqual([false, false]);
  }
});

test("the prefix counts towards the length of a side key", async () => {
  const tenant = root.with({ prefix: `t:${"1".repeat(50)}:` });
  const key = "k".repeat(512 - tenant.prefix.length - 2);
  await using lock = await tryLock(tenant, `l:${key}`);
  expect(lock).toBeDefined();
  const options = { algorithm: "sliding", limit: 1, windowSeconds: 60, prefix: "r:" } as const;
  expect((await createRateLimiter(tenant, options).peek(key)).allowed).toBe(true);
});
