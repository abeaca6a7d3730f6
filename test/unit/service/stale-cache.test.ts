import { beforeEach, describe, expect, test } from "bun:test";
import { EVERYTHING, permitOf } from "../../../src/core/access/permit.ts";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import { createHttpWorld, type HttpWorld, settingsWith } from "../../support/http-world.ts";

const K = "/v1/kv/default/k";
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

const put = (body: string | Uint8Array, query = "", headers = {}) =>
  world.call("PUT", K + query, { body, headers });

/** The value or the status, and the age. */
async function get(query = "stale=10", headers = {}, path = K): Promise<string> {
  const response = await world.call("GET", `${path}?${query}`, { headers });
  const shown = response.status === 200 ? await response.text() : response.status;
  return `${shown} ${response.headers.get("age") ?? "-"}`;
}

/** Writes through another node of the same cluster. */
async function putElsewhere(body: string, query = ""): Promise<void> {
  const other = await createHttpWorld();
  other.advance(world.env.clock.monotonicMs());
  other.store.put = (request) => world.store.put(request);
  expect((await other.call("PUT", K + query, { body })).status).toBe(204);
}

/** From now on, a read takes its result at once and returns it when its function in the array is called. */
function holdReads(): (() => void)[] {
  const held: (() => void)[] = [];
  const read = world.store.get.bind(world.store);
  world.store.get = async (request) => {
    const released = new Promise<void>((resolve) => held.push(resolve));
    const found = await read(request);
    await released;
    return found;
  };
  return held;
}

const turn = () => new Promise((resolve) => setTimeout(resolve, 0));

/** Starts a get, and lets it run until it waits. */
async function begin(query?: string): Promise<{ readonly shown: Promise<string> }> {
  const shown = get(query);
  await turn();
  return { shown };
}

const metric = (name: string) =>
  world.service.staleCache.collect().find((one) => one.name === `gyre_stale_cache_${name}`)?.value;

describe("a get with stale=", () => {
  test("is served from the cache while it is younger than the request allows", async () => {
    await put("old");
    expect(await get()).toBe("old -");
    await putElsewhere("new");
    world.advance(9_999);
    expect([await get(), world.store.gets.length]).toEqual(["old 9", 1]);
    expect(await get("")).toBe("new -");
    world.advance(1);
    expect(await get("stale=10.5")).toBe("old 10");
    expect([await get(), await get(), await get("stale=0")]).toEqual(["new -", "new 0", "new -"]);
    const text = await (await world.call("GET", "/metrics")).text();
    expect(text).toContain("gyre_stale_cache_hits_total 3\n");
    expect(text).toContain("gyre_stale_cache_misses_total 3\n");
  });

  test("caches a 404, but no failure", async () => {
    world.store.failures.push({ status: "overloaded" });
    expect([await get(), await get(), await get()]).toEqual(["503 -", "404 -", "404 0"]);
    world.advance(2_000);
    world.store.failures.push({ status: "overloaded" });
    expect([await get("stale=1"), await get()]).toEqual(["503 -", "404 2"]);
  });

  test("has the same headers on a hit, and honours conditions and ranges", async () => {
    await put("value", "?ttl=60", { "gyre-metadata": "1", "content-type": "text/x" });
    const headersOf = async () => {
      const all = Object.fromEntries((await world.call("GET", `${K}?stale=10`)).headers);
      return { ...all, "x-request-id": "" } as Record<string, string>;
    };
    const first = await headersOf();
    expect(await headersOf()).toEqual({ ...first, age: "0" });
    expect(await get("stale=10", { "if-none-match": first["etag"] })).toBe("304 0");
    expect(await get("stale=10", { range: "bytes=1-2" })).toBe("206 0");
  });

  test("is cached apart for each key, consistency, sloppiness and conflict policy", async () => {
    const terms = ["", "&consistency=one", "&r=1", "&r=2", "&sloppy=false", "&conflict=latest"];
    for (const age of ["-", "0"]) {
      for (const more of terms) expect(await get(`stale=10${more}`)).toBe(`404 ${age}`);
      expect(await get("stale=10", {}, `${K}2`)).toBe(`404 ${age}`);
    }
    expect(await get("stale=10&consistency=quorum")).toBe("404 0");
    world.settings.set(1, settingsWith({ consistency: "all" }));
    expect(await get()).toBe("404 -");
  });

  test("does not outlive its namespace", async () => {
    await put("v");
    await get();
    const layout = world.layout as LayoutDocument;
    world.layout = { ...layout, namespaces: [] };
    expect(await get()).toBe("404 -");
    const namespaces = layout.namespaces.map((one) => ({ ...one, id: parseNamespaceId(2) }));
    world.layout = { ...layout, namespaces };
    expect(await get()).toBe("404 -");
  });

  test("checks the permit on a hit", async () => {
    const input = { namespace: "default", key: "k", options: { staleSeconds: 10 } };
    await world.service.get(EVERYTHING, input);
    const permit = permitOf("id", [{ allow: ["read"], namespace: "default", prefix: "a" }]);
    expect(world.service.get(permit, input)).toMatchObject({ code: "forbidden" });
    expect(world.service.get(EVERYTHING, input)).toMatchObject({ stale: { ageMs: 0 } });
  });

  test("reads an expired value again, since it may have been renewed", async () => {
    await put("lease", "?ttl=2");
    await get();
    await putElsewhere("renewed", "?ttl=4");
    world.advance(2_000);
    expect(await get()).toBe("renewed -");
    world.expiryAheadMs = 2_000;
    expect([await get(), await get()]).toEqual(["404 -", "404 0"]);
  });

  test("bypasses the cache in a session", async () => {
    await get();
    await putElsewhere("new");
    expect(await get("stale=10", { "gyre-session": "new" })).toBe("new -");
  });

  test("returns the context of the cached value, which replaces nothing newer", async () => {
    await put("old");
    await get();
    await putElsewhere("new");
    const { headers } = await world.call("GET", `${K}?stale=10`);
    expect((await put("mine", "", { "if-match": headers.get("etag") })).status).toBe(412);
    const written = await put("mine", "", { "gyre-context": headers.get("gyre-context") });
    expect(written.headers.get("gyre-siblings")).toBe("2");
    const siblings = async () => (await world.call("GET", `${K}?stale=9&conflict=siblings`)).text();
    expect(await siblings()).toBe(await siblings());
    expect(await get("stale=9&conflict=siblings")).toBe("300 0");
  });

  test("does not cache a large value, nor keep the one before it", async () => {
    await put("small");
    await get();
    world.advance(1);
    await world.call("PUT", `${K}2`, { body: new Uint8Array(LARGE_VALUE_BYTES + 1) });
    const read = world.store.get.bind(world.store);
    world.store.get = (request) => read({ ...request, key: world.key("k2") });
    for (const query of ["stale=0", "stale=10"]) {
      expect(await get(query)).toBe(`${"\0".repeat(LARGE_VALUE_BYTES + 1)} -`);
    }
    expect(metric("keys")).toBe(0);
  });

  test("keeps HTTP caches within the allowed staleness", async () => {
    await put("v");
    const control = async (query: string) =>
      (await world.call("GET", `${K}?${query}`)).headers.get("cache-control");
    expect(await control("stale=5")).toBe("private, no-cache");
    world.settings.set(1, settingsWith({ maxAgeSeconds: 60 }));
    expect(await control("stale=5.5")).toBe("max-age=5");
    expect(await control("stale=600")).toBe("max-age=60");
  });

  test.each(["", "-1", "1e3", "true", "5s", "86400.5"])("refuses stale=%s", async (text) => {
    const response = await world.call("GET", `${K}?stale=${text}`);
    expect(response.status).toBe(400);
    expect(await response.text()).toContain(`stale=${text}`);
  });
});

describe("the key is evicted by", () => {
  const batch = (op: object) =>
    world.call("POST", "/v1/batch/default", {
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ ops: [{ key: "k", ...op }] }),
    });
  const indeterminate = () => {
    const acks = { primary: 1, fallback: 0, of: 3 };
    world.store.failures.push({
      status: "quorum-not-reached",
      acks,
      needed: 2,
      indeterminate: true,
    });
    return put("v");
  };
  const restore = `/v1/cluster/backup/records?restore=${"0".repeat(32)}`;
  const writes: [string, () => Promise<Response>, number][] = [
    ["a put", () => put("v"), 204],
    ["a delete", () => world.call("DELETE", K), 204],
    ["a failed condition", () => put("v", "", { "if-match": '"other"' }), 412],
    ["an indeterminate put", indeterminate, 503],
    ["a put in a batch", () => batch({ op: "put", value: "dg==" }), 200],
    ["a delete in a batch", () => batch({ op: "delete" }), 200],
    ["a restore", () => world.call("POST", restore, { body: "" }), 200],
  ];
  test.each(writes)("%s, and so is a read in flight", async (_name, write, status) => {
    await get("stale=10&r=1");
    const held = holdReads();
    const before = await begin();
    expect((await write()).status).toBe(status);
    const after = await begin();
    expect(held).toHaveLength(2);
    held[0]?.();
    await before.shown;
    expect(metric("keys")).toBe(0);
    held[1]?.();
    await after.shown;
    expect(metric("keys")).toBe(1);
  });
});

describe("concurrent misses", () => {
  test("share a read that is young enough, whose age counts from its beginning", async () => {
    await put("old");
    const held = holdReads();
    const first = await begin();
    world.advance(3_000);
    await putElsewhere("new");
    const [second, third] = [await begin(), await begin("stale=3")];
    expect([held.length, metric("shared_reads_total")]).toEqual([2, 1]);
    world.advance(2_000);
    held[1]?.();
    expect(await third.shown).toBe("new -");
    held[0]?.();
    expect([await first.shown, await second.shown, await get()]).toEqual([
      "old -",
      "old 3",
      "new 2",
    ]);
  });

  test("do not share a value that has expired meanwhile", async () => {
    await put("v", "?ttl=1");
    const held = holdReads();
    await begin();
    world.advance(1_000);
    const second = await begin();
    held[0]?.();
    await turn();
    held[1]?.();
    expect(await second.shown).toBe("404 -");
  });
});

test("the cache evicts the least recently used keys to stay within its bytes", async () => {
  const staleCacheBytes = 200_000;
  world = await createHttpWorld({ staleCacheBytes });
  for (let i = 0; i < 50; i++) {
    await world.call("PUT", K + i, { body: "x".repeat(10_000) });
    await get("stale=10", {}, K + i);
    expect(await get("stale=10", {}, `${K}0`)).toMatch(/ 0$/);
  }
  expect(metric("bytes")).toBeLessThanOrEqual(staleCacheBytes);
  expect(metric("keys")).toBeLessThan(20);
  expect(await get("stale=10", {}, `${K}1`)).toMatch(/ -$/);
});
