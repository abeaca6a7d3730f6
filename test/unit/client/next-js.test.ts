/** The client under the globals of Next.js. test/campaigns/conformance/frameworks runs the real one. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";

const PATCHED = Symbol.for("next-patch");
const realNow = Date.now;
let inits: RequestInit[];
/** What would have failed a prerender. */
let tracked: string[];

function fetch(_url: string, init: RequestInit): Promise<Response> {
  inits.push(init);
  return Promise.reject(Object.assign(new Error("The prerender has ended"), { digest: "ENDED" }));
}

// Made before the globals change, as the client of a module can be.
const client = createClient({ endpoints: "http://eu:1", world: { fetch } });
const headerOf = (name: string) => inits.map(({ headers }) => new Headers(headers).get(name));

beforeEach(() => {
  inits = [];
  tracked = [];
  Reflect.set(globalThis, PATCHED, true);
  Date.now = () => {
    tracked.push("Date.now");
    return realNow();
  };
  const value = (bytes: Uint8Array): Uint8Array => {
    tracked.push("getRandomValues");
    return bytes;
  };
  Object.defineProperty(crypto, "getRandomValues", { value, configurable: true });
});

afterEach(() => {
  Reflect.deleteProperty(globalThis, PATCHED);
  Reflect.deleteProperty(crypto, "getRandomValues");
  Date.now = realNow;
});

test('a request bypasses the cache of Next.js, and sets no lifetime for an enclosing "use cache"', async () => {
  await Promise.allSettled([client.get("k"), client.put("other", "v")]);
  expect(inits.map((init) => [init.cache, "next" in init])).toEqual([
    ["no-store", false],
    ["no-store", false],
  ]);
});

test("only a fresh read lets fetch add the header that bypasses a CDN", async () => {
  await Promise.allSettled([client.get("k"), client.get("k", { fresh: true })]);
  expect(headerOf("cache-control")).toEqual(["max-stale=0", null]);
});

test("writes get distinct ids and a time, without the calls that fail a prerender", async () => {
  await Promise.allSettled([
    client.add("k", 1),
    client.put("k", "v", { ifNoneMatch: "*" }),
    client.delete("k"),
  ]);
  expect(tracked).toEqual([]);
  const ids = headerOf("gyre-write-id");
  expect(new Set(ids).size).toBe(3);
  for (const id of ids) expect(id).toMatch(/^[^.]{24}\.\d+\.\d{13}$/);
});

// A batch once gave a page the value of another's cached read, and the page became static.
test.each([
  ["coalesced", { coalesce }],
  ["waiting", { connections: 1 }],
])("%s calls are not batched, so Next.js sees each in its own page", async (_, options) => {
  const batching = createClient({ endpoints: "http://eu:1", world: { fetch }, ...options });
  await Promise.allSettled(["a", "b", "c"].map((key) => batching.get(key)));
  expect(inits.map(({ method }) => method)).toEqual(["GET", "GET", "GET"]);
});
