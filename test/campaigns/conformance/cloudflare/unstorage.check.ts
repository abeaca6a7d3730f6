/** unstorage's driver `cloudflare-kv-http`, which Nuxt, Nitro and Astro mount. */
import assert from "node:assert/strict";
import { createStorage } from "unstorage";
import cloudflareKvHttp from "unstorage/drivers/cloudflare-kv-http";
import { check, finish } from "../harness.ts";
import { ALL_BYTES, assertExpiry, assertSameKeys, nowSeconds, numbered } from "./fixtures.ts";
import { ACCOUNT, listKeys, newNamespace, resultOf, token, url, wrongToken } from "./rest-api.ts";

const id = await newNamespace("unstorage");
const options = { apiURL: url, accountId: ACCOUNT, namespaceId: id, apiToken: token };
const open = (more?: { base?: string; apiToken?: string }) =>
  createStorage({ driver: cloudflareKvHttp({ ...options, ...more }) });
const storage = open();

await check("text, which the driver sends as application/json, is stored as it is", async () => {
  await storage.setItem("text", "not { json, grüße 🌍");
  assert.equal(await storage.getItem("text"), "not { json, grüße 🌍");
});

await check("objects, numbers, booleans and the empty text come back", async () => {
  for (const value of [{ list: [1, null, "é"] }, 12.5, false, ""]) {
    await storage.setItem("typed", value);
    assert.deepEqual(await storage.getItem("typed"), value);
  }
});

await check("raw bytes come back", async () => {
  await storage.setItemRaw("raw", ALL_BYTES);
  assert.deepEqual(Buffer.from((await storage.getItemRaw<Uint8Array>("raw")) ?? []), ALL_BYTES);
});

await check("hasItem and getItem tell a key from a removed one", async () => {
  await storage.setItem("a:b:c", "v");
  assert.equal(await storage.hasItem("a:b:c"), true);
  await storage.removeItem("a:b:c");
  assert.equal(await storage.hasItem("a:b:c"), false);
  assert.equal(await storage.getItem("a:b:c"), null);
});

await check("setItems and getItems", async () => {
  const items = numbered("items:", 5).map((key, value) => ({ key, value }));
  await storage.setItems(items);
  assert.deepEqual(await storage.getItems(items.map((item) => item.key)), items);
});

await check("a ttl becomes the key's expiry", async () => {
  const start = nowSeconds();
  await storage.setItem("timed", "v", { ttl: 300 });
  const [key] = await listKeys(id, "timed");
  assertExpiry(key?.expiration, start, 300);
});

await check("getKeys follows the cursor past 1,000 keys", async () => {
  const keys = numbered("many:", 1050);
  const pairs = keys.map((key) => ({ key, value: "v" }));
  await resultOf("PUT", `/${id}/bulk`, pairs);
  const listed = await storage.getKeys("many");
  assertSameKeys(listed, keys);
});

await check("clear with a base removes the keys below it and no other", async () => {
  const based = open({ base: "app" });
  await based.setItem("one", 1);
  await storage.setItem("outside", 2);
  assert.deepEqual(await based.getKeys(), ["one"]);
  await based.clear();
  assert.equal(await storage.getItem("app:one"), null);
  assert.equal(await storage.getItem("outside"), 2);
});

await check("a wrong token is an error, never a missing key", async () => {
  await storage.setItem("guarded", "v");
  await assert.rejects(open({ apiToken: wrongToken }).getItem("guarded"), /40[13]/);
});

await check("clear empties the namespace", async () => {
  await storage.setItem("last", "v");
  await storage.clear();
  assert.deepEqual(await storage.getKeys(), []);
});

finish();
