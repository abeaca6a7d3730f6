/** Resolving siblings, and updates that do not overwrite each other. */
import { beforeEach, expect, test } from "bun:test";
import {
  createClient,
  type GyreClient,
  type GyreValue,
  type Resolver,
} from "../../../src/client/client.ts";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";

const EU = "http://eu:1";

let world: HttpWorld;
let client: GyreClient;
/** Done once, between the next read and the write that follows it. */
let meanwhile: (() => Promise<unknown>) | undefined;

beforeEach(async () => {
  world = await createHttpWorld({ url: EU });
  meanwhile = undefined;
  client = createClient({
    endpoints: EU,
    world: {
      fetch: async (url, init) => {
        const act = meanwhile;
        if (init.method !== "GET") {
          meanwhile = undefined;
          await act?.();
        }
        return await world.app.fetch(new Request(url, init));
      },
      sleep: () => Promise.resolve(),
    },
  });
});

const union: Resolver = (values) =>
  JSON.stringify([...new Set(values.flatMap((value) => value.json<string[]>()))].sort());

/** Two live values, of which the second is the newer one. */
async function makeSiblings(): Promise<void> {
  await client.putJson("cart", []);
  const { context } = await client.get("cart");
  await client.putJson("cart", ["milk"], { context, metadata: "old" });
  await client.putJson("cart", ["eggs"], { context, metadata: "new" });
}

// A 404 had no context, so each of these writes was blind and replaced the others.
test("concurrent first updates of a key keep each other's items", async () => {
  const add = (item: string) =>
    client.updateJson<string[]>("cart", (cart = []) => [...cart, item], { resolve: union });
  meanwhile = () => add("eggs");
  await add("milk");
  expect(await client.getJson("cart", { resolve: union })).toEqual(["eggs", "milk"]);
});

test("the context of a missing key in a batch keeps a value that was written since", async () => {
  const [missing] = await client.batch([{ op: "get", key: "cart" }]);
  await client.putJson("cart", ["eggs"]);
  await client.putJson("cart", ["milk"], { context: missing?.context ?? null });
  expect(await client.getJson("cart", { resolve: union })).toEqual(["eggs", "milk"]);
});

test("several values come with the newest first", async () => {
  await makeSiblings();
  const got = await client.get("cart", { conflict: "siblings" });
  if (got.status !== "siblings") throw new Error(got.status);
  expect(got.values.map(({ metadata }) => metadata)).toEqual(["new", "old"]);
  expect(await client.getJson<string[]>("cart", { conflict: "siblings" })).toEqual(["eggs"]);
});

test("a resolver makes one value of several, and the next write replaces all of them", async () => {
  await makeSiblings();
  const merged = await client.get("cart", { resolve: union });
  expect(merged).toMatchObject({ status: "found", siblings: 2, value: { metadata: "new" } });
  expect(await client.getJson<string[]>("cart", { resolve: union })).toEqual(["eggs", "milk"]);
  const chosen = await client.get("cart", { resolve: (values) => values[1] ?? "" });
  expect(chosen).toMatchObject({ value: { metadata: "old" } });
  const altered = await client.get("cart", {
    resolve: ([newest, older]) => ({ ...(older ?? newest), metadata: 1 }) as GyreValue,
  });
  expect(altered.status === "found" && altered.value.json<string[]>()).toEqual(["milk"]);
  expect(altered).toMatchObject({ value: { metadata: 1 } });
  await client.putJson("cart", ["tea"], { context: merged.context });
  const got = await client.get("cart", { conflict: "siblings" });
  expect(got).toMatchObject({ status: "found", siblings: 1 });
});

test("a resolver is not called for a single value or a missing key", async () => {
  const never: Resolver = () => {
    throw new Error("asked");
  };
  expect(await client.getText("cart", { resolve: never })).toBeUndefined();
  await client.put("cart", "v");
  expect(await client.getText("cart", { resolve: never })).toBe("v");
});

const count = (options = {}) =>
  client.update("n", ([value]) => String((value?.json<number>() ?? 0) + 1), options);

test("two interleaved updates both take effect with ifUnchanged", async () => {
  for (const start of [undefined, "5"]) {
    if (start === undefined) await client.delete("n");
    else await client.put("n", start);
    meanwhile = () => count();
    await count({ ifUnchanged: true });
    expect(await client.getJson<number>("n")).toBe(Number(start ?? 0) + 2);
  }
  meanwhile = () => count();
  const result = await count({ ifUnchanged: false });
  expect(result).toMatchObject({ siblings: 2 });
});

test("updateJson passes one value to a callback, which may be async", async () => {
  type Cart = { readonly items: readonly string[] };
  const add = (item: string) => async (cart: Cart | undefined) => {
    await Promise.resolve();
    return { items: [...(cart?.items ?? []), item] };
  };
  await client.updateJson("cart", add("milk"), { ttl: 60 });
  await client.updateJson("cart", add("tea"));
  expect(await client.get("cart")).toMatchObject({ value: { contentType: "application/json" } });
  expect(await client.getJson<Cart>("cart")).toEqual({ items: ["milk", "tea"] });
  expect(await client.updateJson("cart", () => undefined)).toBeUndefined();
  expect((await client.get("cart")).status).toBe("found");
  await client.updateJson("cart", () => null);
  expect((await client.get("cart")).status).toBe("missing");
});

test("an update with ifUnchanged replaces siblings, and deletes", async () => {
  await makeSiblings();
  const options = { ifUnchanged: true, resolve: union, contentType: "application/json" };
  const written = await client.update(
    "cart",
    ([cart]) => JSON.stringify([...(cart?.json<string[]>() ?? []), "tea"]),
    options,
  );
  expect(written).toMatchObject({ siblings: 1 });
  expect(await client.getJson<string[]>("cart")).toEqual(["eggs", "milk", "tea"]);
  await client.update("cart", () => null, { ifUnchanged: true });
  expect(await client.get("cart")).toMatchObject({ status: "missing" });
});

test("an update gives up at its timeout, and at once on any other error", async () => {
  let nowMs = 0;
  const refused = createClient({
    endpoints: EU,
    world: {
      nowMs: () => nowMs,
      sleep: (delayMs) => {
        nowMs += delayMs;
        return Promise.resolve();
      },
      chance: () => 0.5,
      fetch: async (url, init) => {
        if (init.method === "PUT") await client.put("n", `${nowMs}`);
        return await world.app.fetch(new Request(url, init));
      },
    },
  });
  const options = { ifUnchanged: true, timeoutMs: 1_000 };
  expect(await refused.update("n", () => "1", options).catch(({ code }) => code)).toBe(
    "precondition_failed",
  );
  expect(nowMs).toBeGreaterThanOrEqual(950);
  const before = world.store.puts.length;
  const bad = refused.update("n", () => "1", { ...options, ttl: -1 });
  expect(await bad.catch(({ code }) => code)).toBe("bad_request");
  expect(world.store.puts.length).toBe(before + 1);
});
