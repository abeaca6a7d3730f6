/** Keyv 6 with its adapter @keyv/cloudflare-kv in the mode `rest`. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import KeyvCloudflareKV from "@keyv/cloudflare-kv";
import Keyv from "keyv";
import { check, finish } from "../harness.ts";
import { assertExpiry, nowSeconds, numbered } from "./fixtures.ts";
import { ACCOUNT, api, listKeys, newNamespace, resultOf, token, wrongToken } from "./rest-api.ts";

const id = await newNamespace("keyv");
const options = {
  mode: "rest",
  url: api,
  accountId: ACCOUNT,
  namespaceId: id,
  apiToken: token,
} as const;

// keyv turns a failure into `undefined` or `false` and an event, so each check looks at the events.
const errors: unknown[] = [];
function open(namespace: string, more?: { apiToken: string }) {
  const keyv = new Keyv(new KeyvCloudflareKV({ ...options, ...more }), { namespace });
  keyv.on("error", (error) => errors.push(error));
  return keyv;
}
const checkWithoutErrors = (claim: string, body: () => Promise<void>) =>
  check(claim, async () => {
    errors.length = 0;
    await body().finally(() => assert.ifError(errors[0]));
  });

const keyv = open("app");

await checkWithoutErrors("text, objects and buffers come back", async () => {
  for (const value of ["grüße 🌍", { list: [1, null, "é"] }, Buffer.from([0, 255, 1]), 0, ""]) {
    assert.equal(await keyv.set("a/b c:é%+", value), true);
    assert.deepEqual(await keyv.get("a/b c:é%+"), value);
  }
});

await checkWithoutErrors("has and delete tell whether the key was there", async () => {
  await keyv.set("deleted", "v");
  assert.deepEqual([await keyv.has("deleted"), await keyv.delete("deleted")], [true, true]);
  assert.deepEqual([await keyv.has("deleted"), await keyv.delete("deleted")], [false, false]);
});

await checkWithoutErrors("setMany and getMany", async () => {
  await keyv.setMany(numbered("many", 3).map((key, value) => ({ key, value })));
  assert.deepEqual(await keyv.getMany(numbered("many", 4)), [0, 1, 2, undefined]);
});

await checkWithoutErrors("a ttl below a minute, which travels as metadata, ends", async () => {
  await keyv.set("brief", "v", 59_000);
  assert.equal(
    typeof (await resultOf<{ e: unknown }>("GET", `/${id}/metadata/app:brief`)).e,
    "number",
  );
  assert.equal(await keyv.get("brief"), "v");
  // The client enforces such a ttl, so only its clock has to advance.
  const laterMs = Date.now() + 59_100;
  const clock = mock.method(Date, "now", () => laterMs);
  assert.equal(await keyv.get("brief").finally(() => clock.mock.restore()), undefined);
});

await checkWithoutErrors("a longer ttl becomes the key's expiry", async () => {
  const start = nowSeconds();
  await keyv.set("timed", "v", 300_000);
  const [key] = await listKeys(id, "app:timed");
  assertExpiry(key?.expiration, start, 300);
});

await checkWithoutErrors("iterator and clear stay inside keyv's namespace", async () => {
  const other = open("other");
  await keyv.set("stays", 0);
  await other.set("one", 1);
  await other.set("two", 2);
  assert.deepEqual(Object.fromEntries(await Array.fromAsync(other.iterator())), { one: 1, two: 2 });
  await other.clear();
  assert.deepEqual(await Array.fromAsync(other.iterator()), []);
  assert.equal(await keyv.get("stays"), 0);
});

await check("a wrong token is an error", async () => {
  assert.equal(await keyv.set("guarded", "v"), true);
  errors.length = 0;
  assert.equal(await open("app", { apiToken: wrongToken }).set("guarded", "w"), false);
  assert.match(String(errors[0]), /failed: 40[13] /);
});

// fetch folds `.../namespaces/ID/values/..` into `.../namespaces/ID/`.
await check("the key `..` does not read, rename or delete the namespace", async () => {
  const before = await resultOf("GET", `/${id}`);
  await keyv.set("survivor", "v");
  const { client } = new KeyvCloudflareKV(options);
  assert.equal(await client.get("..").catch(() => null), null);
  await assert.rejects(client.put("..", JSON.stringify({ title: `${before.title}-renamed` })));
  await client.delete("..").catch(() => undefined);
  assert.deepEqual(await resultOf("GET", `/${id}`), before);
  assert.equal(await keyv.get("survivor"), "v");
});

finish();
