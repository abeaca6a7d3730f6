/**
 * What a Worker may expect of a KV binding. The same claims run on Miniflare, which decides what is right, on workerd
 * bound to Gyre, and on `gyre/cloudflare`.
 */
import assert from "node:assert/strict";
import type { KVNamespace, KVNamespaceListResult } from "@cloudflare/workers-types/index.ts";
import { assertExpiry, MIB, nowSeconds, numbered, streamOf } from "./fixtures.ts";

export interface Bindings {
  readonly KV: KVNamespace;
  readonly OTHER: KVNamespace;
  /** Whether errors have Cloudflare's wording as well as its status. */
  readonly REASONS: boolean;
}

export interface GyreBindings extends Bindings {
  readonly WRONG_TOKEN: KVNamespace;
  readonly NO_NAMESPACE: KVNamespace;
}

type Claims<Env> = Readonly<Record<string, (env: Env) => Promise<void>>>;
type Page = KVNamespaceListResult<unknown>;

const names = (page: Page) => page.keys.map((key) => key.name);
const cursorOf = (page: Page) => (page.list_complete ? null : page.cursor);

async function putAll(KV: KVNamespace, keys: readonly string[]): Promise<void> {
  for (let from = 0; from < keys.length; from += 5) {
    await Promise.all(keys.slice(from, from + 5).map((key) => KV.put(key, `value of ${key}`)));
  }
}

/**
 * workerd builds its error from the status line alone: "KV PUT failed: <status> <reason phrase>".
 * Not every runtime lets a server choose the phrase, so it is compared only where REASONS is set.
 */
async function assertRefused(
  env: Bindings,
  promise: Promise<unknown>,
  start: string,
  reason: string,
) {
  const message = await promise.then(
    () => "no error",
    (error) => error.message,
  );
  const expected = env.REASONS ? `${start} ${reason}` : `${start} `;
  assert.ok(message.startsWith(expected), `expected "${expected}...", got "${message}"`);
}

export const CLAIMS: Claims<Bindings> = {
  async "text comes back as it was put, and a missing key is null"({ KV }) {
    await KV.put("text", "grüße, 世界 🌍\nsecond line");
    assert.equal(await KV.get("text"), "grüße, 世界 🌍\nsecond line");
    assert.equal(await KV.get("never-put"), null);
  },

  async "a value is read as json, as bytes and as a stream"({ KV }) {
    await KV.put("json", '{"list":[1,null,"é"]}');
    assert.deepEqual(await KV.get("json", "json"), { list: [1, null, "é"] });
    assert.equal((await KV.get("json", { type: "arrayBuffer" }))?.byteLength, 22);
    assert.equal(
      await new Response((await KV.get("json", "stream")) as ReadableStream | null).text(),
      '{"list":[1,null,"é"]}',
    );
  },

  async "all 256 bytes survive"({ KV }) {
    const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
    await KV.put("bytes", bytes);
    assert.deepEqual(
      new Uint8Array((await KV.get("bytes", "arrayBuffer")) ?? assert.fail("missing")),
      bytes,
    );
  },

  async "an empty value is a value"({ KV }) {
    await KV.put("empty", "");
    assert.equal(await KV.get("empty"), "");
    assert.deepEqual(names(await KV.list({ prefix: "empty" })), ["empty"]);
  },

  async "a stream of unknown length is stored"({ KV }) {
    const parts = ["one ", "two ", "three"].map((part) => new TextEncoder().encode(part));
    await KV.put("streamed", streamOf(parts));
    assert.equal(await KV.get("streamed"), "one two three");
  },

  async "keys with special characters are kept as they are"({ KV }) {
    const keys = ["m/a b", "m/a%2Fb", "m/a+b", "m/a/b", "m/a:b", "m/a?b#c", "m/é😀"];
    await putAll(KV, keys);
    for (const key of keys) assert.equal(await KV.get(key), `value of ${key}`);
    assert.deepEqual(names(await KV.list({ prefix: "m/" })), keys);
  },

  async "keys named like the server's own pages are keys"({ KV }) {
    for (const key of ["metrics", "livez", "readyz", "docs", "openapi.json"]) {
      assert.equal(await KV.get(key), null);
      await KV.put(key, `value of ${key}`);
      assert.equal(await KV.get(key), `value of ${key}`);
    }
  },

  async "a key of 512 bytes is stored"({ KV }) {
    await KV.put("é".repeat(256), "long");
    assert.equal(await KV.get("é".repeat(256)), "long");
  },

  async "metadata comes back with the value and in lists"({ KV }) {
    const metadata = { name: "Zoë 日本 🌍", share: "100%", nested: { list: [1, true, null] } };
    await KV.put("meta", "v", { metadata });
    assert.deepEqual(await KV.getWithMetadata("meta"), { value: "v", metadata, cacheStatus: null });
    assert.deepEqual((await KV.list({ prefix: "meta" })).keys, [{ name: "meta", metadata }]);
  },

  async "metadata is null for a key without it and for a missing key"({ KV }) {
    await KV.put("plain", "v");
    const nothing = { metadata: null, cacheStatus: null };
    assert.deepEqual(await KV.getWithMetadata("plain"), { value: "v", ...nothing });
    assert.deepEqual(await KV.getWithMetadata("never-put"), { value: null, ...nothing });
  },

  async "metadata may have 1024 bytes and no more"(env) {
    await env.KV.put("big-meta", "v", { metadata: "x".repeat(1022) });
    const put = env.KV.put("big-meta", "w", { metadata: "x".repeat(1023) });
    const reason = "Metadata length of 1025 exceeds limit of 1024.";
    await assertRefused(env, put, "KV PUT failed: 413", reason);
    assert.equal(await env.KV.get("big-meta"), "v");
  },

  async "a value may have 25 MiB and no more"(env) {
    const bytes = new Uint8Array(25 * MIB + 1).fill(7);
    await env.KV.put("large", bytes.subarray(1));
    assert.equal((await env.KV.get("large", "arrayBuffer"))?.byteLength, 25 * MIB);
    const reason = "Value length of 26214401 exceeds limit of 26214400.";
    await assertRefused(env, env.KV.put("large", bytes), "KV PUT failed: 413", reason);
    await env.KV.delete("large");
  },

  async "lists show expiries, and a time to live wins over a date"({ KV }) {
    const start = nowSeconds();
    const date = nowSeconds() + 7200;
    await KV.put("exp/both", "v", { expiration: date, expirationTtl: 600 });
    await KV.put("exp/date", "v", { expiration: date });
    await KV.put("exp/ttl", "v", { expirationTtl: 300 });
    const [both, dated, timed] = (await KV.list({ prefix: "exp/" })).keys;
    assertExpiry(both?.expiration, start, 600);
    assert.equal(dated?.expiration, date);
    assertExpiry(timed?.expiration, start, 300);
  },

  async "a time to live is 60 s at least"(env) {
    await env.KV.put("short", "v", { expirationTtl: 60 });
    const reason = "Invalid expiration_ttl of 59. Expiration TTL must be at least 60.";
    const put = env.KV.put("short", "w", { expirationTtl: 59 });
    await assertRefused(env, put, "KV PUT failed: 400", reason);
    assert.equal(await env.KV.get("short"), "v");
  },

  async "a date of expiry is 60 s away at least"(env) {
    await env.KV.put("soon", "v", { expiration: nowSeconds() + 90 });
    for (const expiration of [nowSeconds() + 30, nowSeconds() - 30]) {
      const put = env.KV.put("soon", "w", { expiration });
      await assertRefused(env, put, "KV PUT failed: 400", `Invalid expiration of ${expiration}.`);
    }
    assert.equal(await env.KV.get("soon"), "v");
  },

  async "cacheTtl is taken from 30 s on"(env) {
    await env.KV.put("cached", "v");
    assert.equal(await env.KV.get("cached", { cacheTtl: 30 }), "v");
    const reason = "Invalid cache_ttl of 29. Cache TTL must be at least 30.";
    await assertRefused(env, env.KV.get("cached", { cacheTtl: 29 }), "KV GET failed: 400", reason);
  },

  async "a put replaces value, metadata and expiry"({ KV }) {
    await KV.put("replaced", "old", { metadata: { old: true }, expirationTtl: 300 });
    await KV.put("replaced", "new");
    assert.equal(await KV.get("replaced"), "new");
    assert.deepEqual((await KV.list({ prefix: "replaced" })).keys, [{ name: "replaced" }]);
  },

  async "of puts that race, one is the value"({ KV }) {
    const values = ["a", "b", "c", "d", "e"];
    await Promise.all(values.map((value) => KV.put("raced", value)));
    assert.ok(values.includes(String(await KV.get("raced"))));
  },

  async "a delete removes the key, and may be repeated"({ KV }) {
    await KV.put("deleted", "v");
    await KV.delete("deleted");
    await KV.delete("deleted");
    assert.equal(await KV.get("deleted"), null);
    assert.deepEqual(await KV.list({ prefix: "deleted" }), {
      keys: [],
      list_complete: true,
      cacheStatus: null,
    });
  },

  async "a list goes page by page, and the last page has no cursor"({ KV }) {
    const keys = numbered("page/", 23);
    await putAll(KV, [...keys, "page.", "page0"]);
    const first = await KV.list({ prefix: "page/", limit: 10 });
    const second = await KV.list({ prefix: "page/", limit: 10, cursor: cursorOf(first) });
    const third = await KV.list({ prefix: "page/", limit: 10, cursor: cursorOf(second) });
    const pages = [first, second, third];
    assert.deepEqual(pages.flatMap(names), keys);
    assert.deepEqual(
      pages.map((page) => page.list_complete),
      [false, false, true],
    );
    assert.equal("cursor" in third, false);
  },

  async "the limit of a list is 1 to 1000"(env) {
    await putAll(env.KV, ["limit/a", "limit/b"]);
    assert.deepEqual(names(await env.KV.list({ prefix: "limit/", limit: 1 })), ["limit/a"]);
    assert.equal((await env.KV.list({ prefix: "limit/", limit: 1000 })).keys.length, 2);
    const reason = "Invalid key_count_limit of 1001.";
    await assertRefused(env, env.KV.list({ limit: 1001 }), "KV GET failed: 400", reason);
  },

  async "several keys are read at once, as text, as json and with metadata"({ KV }) {
    await KV.put("many/a", '{"n":1}', { metadata: { tag: "é" } });
    await KV.put("many/b", "[2]");
    const keys = ["many/a", "many/b", "many/none"];
    const mapOf = (...values: unknown[]) => new Map(keys.map((key, index) => [key, values[index]]));
    assert.deepEqual(await KV.get(keys), mapOf('{"n":1}', "[2]", null));
    assert.deepEqual(await KV.get(keys, "json"), mapOf({ n: 1 }, [2], null));
    assert.deepEqual(
      await KV.getWithMetadata(keys, { type: "json", cacheTtl: 60 }),
      mapOf({ value: { n: 1 }, metadata: { tag: "é" } }, { value: [2], metadata: null }, null),
    );
  },

  async "a read of several takes 1 to 100 keys"(env) {
    assert.equal((await env.KV.get(numbered("none/", 100))).size, 100);
    const start = "KV GET_BULK failed: 400";
    const tooMany = env.KV.get(numbered("none/", 101));
    await assertRefused(env, tooMany, start, "You can request a maximum of 100 keys");
    await assertRefused(env, env.KV.get([]), start, "You must request a minimum of 1 key");
  },

  async "a read of several as json refuses a value that is not JSON"(env) {
    await env.KV.put("not-json", "{");
    const reason = "At least one of the requested keys corresponds to a non-json value";
    await assertRefused(env, env.KV.get(["not-json"], "json"), "KV GET_BULK failed: 400", reason);
  },

  async "two bindings keep their keys apart"({ KV, OTHER }) {
    await KV.put("apart", "first");
    assert.equal(await OTHER.get("apart"), null);
    await OTHER.put("apart", "second");
    assert.equal(await KV.get("apart"), "first");
    assert.deepEqual(names(await OTHER.list()), ["apart"]);
  },
};

/** Adds Gyre's own rules. Miniflare has no access tokens, and every namespace exists there. */
export const GYRE_CLAIMS: Claims<GyreBindings> = {
  ...CLAIMS,

  async "a wrong token is an error, never a missing key"({ KV, WRONG_TOKEN }) {
    await KV.put("guarded", "v");
    await assert.rejects(WRONG_TOKEN.get("guarded"), /KV GET failed: 40[13] /);
    await assert.rejects(WRONG_TOKEN.put("guarded", "w"), /KV PUT failed: 40[13] /);
    assert.equal(await KV.get("guarded"), "v");
  },

  // workerd turns 404 and 410 into null, so a slip in the configuration would look like no data.
  async "a namespace that does not exist is an error, never a missing key"({ KV, NO_NAMESPACE }) {
    assert.equal(await KV.get("never-put"), null);
    await assert.rejects(NO_NAMESPACE.get("key"), /KV GET failed: 4\d\d /);
    await assert.rejects(NO_NAMESPACE.put("key", "v"), /KV PUT failed: 4\d\d /);
  },
};
