/**
 * The official `cloudflare` SDK, with nothing changed but its options. The expectations come from recorded requests
 * and the SDK's source. Where Cloudflare's own status is unknown, two are allowed.
 */
import assert from "node:assert/strict";
import Cloudflare, { APIError, toFile } from "cloudflare";
import { check, finish } from "../harness.ts";
import { ALL_BYTES, assertExpiry, assertSameKeys, MIB, nowSeconds, numbered } from "./fixtures.ts";
import { ACCOUNT, api, newNamespace, token, uniqueTitle, wrongToken } from "./rest-api.ts";

type PutOptions = Partial<Parameters<typeof kv.values.update>[1]>;
type ListQuery = Partial<Parameters<typeof kv.keys.list>[1]>;
type BulkGetOptions = Partial<Parameters<typeof kv.bulkGet>[1]>;
type Pairs = Parameters<typeof kv.bulkUpdate>[1]["body"];

// Retries would hide a fault of the server.
const connect = (apiToken: string) =>
  new Cloudflare({ apiToken, baseURL: api, maxRetries: 0, timeout: 300_000 }).kv.namespaces;
const kv = connect(token);
const account = { account_id: ACCOUNT };
const id = await newNamespace("sdk");
const here = { ...account, namespace_id: id };

const put = (key: string, value: string | File, more?: PutOptions) =>
  kv.values.update(key, { ...here, value, ...more });
const get = (key: string) => kv.values.get(key, here);
const text = async (key: string) => (await get(key)).text();
const bytes = async (key: string) => Buffer.from(await (await get(key)).arrayBuffer());
const putMany = (body: Pairs) => kv.bulkUpdate(id, { ...account, body });
const getMany = async (keys: string[], more?: BulkGetOptions) =>
  (await kv.bulkGet(id, { ...account, keys, ...more }))?.values;
const page = (query: ListQuery) => kv.keys.list(id, { ...account, ...query });
const list = (query: ListQuery) => Array.fromAsync(page(query));
const names = async (query: ListQuery) => (await list(query)).map((key) => key.name);
const create = (title: string) => kv.create({ ...account, title });

/** One of `statuses`, in Cloudflare's envelope. `code` is given where Cloudflare's is known. */
async function assertRefused(promise: Promise<unknown>, statuses: number[], code?: number) {
  const error = await promise.then(
    () => assert.fail("was not refused"),
    (thrown: unknown) => thrown,
  );
  assert.ok(error instanceof APIError, String(error));
  assert.ok(statuses.includes(error.status), `expected ${statuses}, got ${error.message}`);
  assert.equal(error.error?.success, false, `not Cloudflare's envelope: ${error.message}`);
  assert.equal(typeof error.errors[0]?.message, "string");
  assert.equal(typeof error.errors[0]?.code, "number");
  if (code !== undefined) assert.equal(error.errors[0]?.code, code);
}

await check("a namespace takes free text as its title, and is found by its id", async () => {
  const title = `${uniqueTitle("title")} Café / STAGING (2)`;
  const made = await create(title);
  assert.equal(made.title, title);
  assert.equal(made.supports_url_encoding, true);
  const found = await kv.get(made.id, account);
  assert.deepEqual([found.id, found.title], [made.id, title]);
});

await check("a title is required and unique", async () => {
  const { title } = await create(uniqueTitle("twice"));
  await assertRefused(create(title), [400], 10014);
  await assertRefused(kv.create(account as never), [400], 10019);
});

await check("a renamed namespace keeps its id and its keys", async () => {
  const made = await create(uniqueTitle("before"));
  await put("kept", "v", { namespace_id: made.id });
  const title = uniqueTitle("after");
  assert.equal((await kv.update(made.id, { ...account, title })).title, title);
  assert.equal((await kv.get(made.id, account)).title, title);
  const response = await kv.values.get("kept", { ...account, namespace_id: made.id });
  assert.equal(await response.text(), "v");
});

await check("namespaces are listed page by page in the order of their titles", async () => {
  const start = uniqueTitle("list");
  for (const letter of "dagcfbe") await create(`${start}-${letter}`);
  const query = { ...account, per_page: 5, order: "title", direction: "asc" } as const;
  assert.equal((await kv.list(query)).result.length, 5);
  const titles = (await Array.fromAsync(kv.list(query))).map((namespace) => namespace.title);
  const own = titles.filter((title) => title.startsWith(start));
  assert.equal(own.map((title) => title.at(-1)).join(""), "abcdefg");
});

await check("a deleted namespace is gone, and a put does not bring it back", async () => {
  const made = await create(uniqueTitle("deleted"));
  await kv.delete(made.id, account);
  await assertRefused(put("key", "v", { namespace_id: made.id }), [404], 10013);
  await assertRefused(kv.get(made.id, account), [404], 10013);
});

await check("text comes back as it was put, as application/octet-stream", async () => {
  await put("text", "grüße, 世界 🌍");
  const response = await get("text");
  assert.equal(response.headers.get("content-type"), "application/octet-stream");
  assert.equal(response.headers.get("expiration"), null);
  assert.equal(await response.text(), "grüße, 世界 🌍");
});

await check("all 256 bytes of a file survive", async () => {
  await put("bytes", await toFile(ALL_BYTES, "bytes.bin"));
  assert.deepEqual(await bytes("bytes"), ALL_BYTES);
});

await check("an empty value is a value", async () => {
  await put("empty", "");
  assert.equal(await text("empty"), "");
});

await check("a missing key is 404 with code 10009, for value and metadata", async () => {
  await assertRefused(get("never-put"), [404], 10009);
  await assertRefused(kv.metadata.get("never-put", here), [404], 10009);
});

await check("keys with special characters are kept as they are", async () => {
  const keys = ["m/a b", "m/a%2Fb", "m/a+b", "m/a/b", "m/a:b", "m/a?b#c", "m/é😀"];
  for (const key of keys) await put(key, `value of ${key}`);
  for (const key of keys) assert.equal(await text(key), `value of ${key}`);
  assert.deepEqual(await names({ prefix: "m/" }), keys);
});

await check("metadata comes back alone and in lists, and is null where none was put", async () => {
  const metadata = { name: "Zoë 日本 🌍", share: "100%", nested: { list: [1, true, null] } };
  await put("meta/with", "v", { metadata: JSON.stringify(metadata) });
  await put("meta/without", "v");
  assert.deepEqual(await kv.metadata.get("meta/with", here), metadata);
  assert.equal(await kv.metadata.get("meta/without", here), null);
  const expected = [{ name: "meta/with", metadata }, { name: "meta/without" }];
  assert.deepEqual(await list({ prefix: "meta/" }), expected);
});

// The SDK's types allow an object, which it sends as the parts `metadata[name]`.
await check("metadata given as an object is kept or refused, never dropped", async () => {
  await put("object", "v");
  const refusal = await put("object", "w", { metadata: { a: "b" } }).catch((error) => error);
  if (refusal instanceof APIError) assert.equal(refusal.status, 400);
  else assert.deepEqual(await kv.metadata.get("object", here), { a: "b" });
});

await check("expiries show in a header and in lists; a time to live wins over a date", async () => {
  const start = nowSeconds();
  const date = nowSeconds() + 7200;
  await put("exp/both", "v", { expiration: date, expiration_ttl: 600 });
  await put("exp/date", "v", { expiration: date });
  assert.equal((await get("exp/date")).headers.get("expiration"), String(date));
  assertExpiry(Number((await get("exp/both")).headers.get("expiration")), start, 600);
  const [both, dated] = await list({ prefix: "exp/" });
  assertExpiry(both?.expiration, start, 600);
  assert.equal(dated?.expiration, date);
});

await check("an expiry is 60 s away at least", async () => {
  await put("short", "v", { expiration_ttl: 60 });
  await assertRefused(put("short", "w", { expiration_ttl: 59 }), [400], 10034);
  await assertRefused(put("short", "w", { expiration: nowSeconds() + 30 }), [400]);
  assert.equal(await text("short"), "v");
});

await check("a put replaces value, metadata and expiry", async () => {
  await put("replaced", "old", { metadata: '{"old":true}', expiration_ttl: 300 });
  await put("replaced", "new");
  assert.equal(await text("replaced"), "new");
  assert.deepEqual(await list({ prefix: "replaced" }), [{ name: "replaced" }]);
});

await check("of puts that race, one is the value", async () => {
  const values = ["a", "b", "c", "d", "e"];
  await Promise.all(values.map((value) => put("raced", value)));
  assert.ok(values.includes(await text("raced")));
});

await check("a delete removes the key, and may be repeated", async () => {
  await put("deleted", "v");
  await kv.values.delete("deleted", here);
  await kv.values.delete("deleted", here);
  await assertRefused(get("deleted"), [404], 10009);
  assert.deepEqual(await names({ prefix: "deleted" }), []);
});

await check("a key may have 512 bytes and no more", async () => {
  await put("é".repeat(256), "long");
  assert.equal(await text("é".repeat(256)), "long");
  await assertRefused(put(`${"é".repeat(256)}x`, "v"), [400, 414]);
});

await check("metadata may have 1024 bytes and no more", async () => {
  const ofBytes = (count: number) => ({ metadata: JSON.stringify({ m: "x".repeat(count - 8) }) });
  await put("big-meta", "v", ofBytes(1024));
  await assertRefused(put("big-meta", "w", ofBytes(1025)), [400, 413]);
  assert.equal(await text("big-meta"), "v");
});

await check("a value may have 25 MiB and no more", async () => {
  const value = Buffer.alloc(25 * MIB + 1, ALL_BYTES);
  await put("large", await toFile(value.subarray(1), "large.bin"));
  await assertRefused(put("large", await toFile(value, "large.bin")), [413]);
  assert.ok((await bytes("large")).equals(value.subarray(1)), "other bytes came back");
  await kv.values.delete("large", here);
});

await check("a list goes page by page, and ends with an empty cursor", async () => {
  const keys = numbered("page/", 23);
  await putMany([...keys, "page.", "page0"].map((key) => ({ key, value: "v" })));
  assert.deepEqual(await names({ prefix: "page/", limit: 10 }), keys);
  const first = await page({ prefix: "page/", limit: 20 });
  assert.equal(first.result_info.count, 20);
  const last = await page({ prefix: "page/", limit: 20, cursor: first.result_info.cursor ?? "" });
  assert.deepEqual([last.result_info.count, last.result_info.cursor], [3, ""]);
});

await check("the limit of a list is 10 to 1000", async () => {
  await page({ limit: 10 });
  await page({ limit: 1000 });
  await assertRefused(page({ limit: 9 }), [400]);
  await assertRefused(page({ limit: 1001 }), [400]);
});

await check("a bulk write takes base64, metadata and expiries", async () => {
  const start = nowSeconds();
  const date = nowSeconds() + 7200;
  const result = await putMany([
    { key: "bulk/bytes", value: ALL_BYTES.toString("base64"), base64: true, expiration: date },
    { key: "bulk/text", value: "é", metadata: { tag: "ü" }, expiration_ttl: 300 },
  ]);
  assert.deepEqual(result, { successful_key_count: 2, unsuccessful_keys: [] });
  assert.deepEqual(await bytes("bulk/bytes"), ALL_BYTES);
  assert.equal(await text("bulk/text"), "é");
  const [dated, timed] = await list({ prefix: "bulk/" });
  assert.deepEqual([dated?.expiration, timed?.metadata], [date, { tag: "ü" }]);
  assertExpiry(timed?.expiration, start, 300);
});

await check("a bulk read gives text, json and metadata, and null for a missing key", async () => {
  const expiration = nowSeconds() + 7200;
  await putMany([{ key: "many/a", value: '{"n":1}', metadata: { tag: "é" }, expiration }]);
  const keys = ["many/a", "many/none"];
  assert.deepEqual(await getMany(keys), { "many/a": '{"n":1}', "many/none": null });
  assert.deepEqual(await getMany(keys, { type: "json" }), {
    "many/a": { n: 1 },
    "many/none": null,
  });
  assert.deepEqual(await getMany(keys, { withMetadata: true }), {
    "many/a": { value: '{"n":1}', metadata: { tag: "é" }, expiration },
    "many/none": null,
  });
});

await check("a bulk read takes 1 to 100 keys", async () => {
  assert.equal(Object.keys((await getMany(numbered("none/", 100))) ?? {}).length, 100);
  await assertRefused(getMany(numbered("none/", 101)), [400]);
  await assertRefused(getMany([]), [400]);
});

await check("bulk writes and deletes take 10,000 keys and no more", async () => {
  const tooMany = numbered("mass/", 10_001);
  const keys = tooMany.slice(1);
  const pairs = (some: string[]) => some.map((key) => ({ key, value: key }));
  const all = { successful_key_count: 10_000, unsuccessful_keys: [] };
  assert.deepEqual(await putMany(pairs(keys)), all);
  await assertRefused(putMany(pairs(tooMany)), [400, 413]);
  await assertRefused(kv.bulkDelete(id, { ...account, body: tooMany }), [400, 413]);
  assertSameKeys(await names({ prefix: "mass/" }), keys);
  assert.deepEqual(await kv.bulkDelete(id, { ...account, body: keys }), all);
  assert.deepEqual(await names({ prefix: "mass/" }), []);
});

await check("a wrong token reads nothing and writes nothing", async () => {
  await put("guarded", "v");
  const stranger = connect(wrongToken);
  await assertRefused(stranger.values.get("guarded", here), [401, 403], 10000);
  await assertRefused(
    stranger.values.update("guarded", { ...here, value: "w" }),
    [401, 403],
    10000,
  );
  assert.equal(await text("guarded"), "v");
});

finish();
