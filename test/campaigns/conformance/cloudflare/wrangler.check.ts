/** `wrangler kv`, as a user types it. */
import assert from "node:assert/strict";
import { check, finish } from "../harness.ts";
import { ALL_BYTES, assertExpiry, assertSameKeys, nowSeconds, numbered } from "./fixtures.ts";
import {
  type ListedKey,
  listKeys,
  type Namespace,
  newNamespace,
  rest,
  resultOf,
  uniqueTitle,
  wrongToken,
} from "./rest-api.ts";
import { attempt, file, wrangler } from "./wrangler.ts";

const id = await newNamespace("wrangler");
const here = ["--namespace-id", id, "--remote"];
const list = async (prefix: string): Promise<ListedKey[]> =>
  JSON.parse(String(await wrangler("key", "list", "--prefix", prefix, ...here)));
const stored = async (key: string) => {
  const response = await rest("GET", `/${id}/values/${encodeURIComponent(key)}`);
  return response.status === 200 ? response.text() : response.status;
};

await check("namespace create, list, rename and delete", async () => {
  const title = uniqueTitle("Wrangler_Title");
  const printed = String(await wrangler("namespace", "create", title));
  const listed: Namespace[] = JSON.parse(String(await wrangler("namespace", "list")));
  const made = listed.find((one) => one.title === title);
  assert.ok(made, "the new namespace is not listed");
  assert.ok(printed.includes(made.id), "create did not print the id");
  await wrangler("namespace", "rename", title, "--new-name", `${title}-2`);
  assert.equal((await resultOf("GET", `/${made.id}`)).title, `${title}-2`);
  await wrangler("namespace", "delete", "--namespace-id", made.id, "--skip-confirmation");
  assert.equal((await rest("GET", `/${made.id}`)).status, 404);
});

await check("key put and key get, with special characters in the key", async () => {
  await wrangler("key", "put", "a/b c:é%+", "grüße 🌍", ...here);
  assert.equal(await stored("a/b c:é%+"), "grüße 🌍");
  assert.equal(String(await wrangler("key", "get", "a/b c:é%+", ...here)), "grüße 🌍");
});

await check("key put --path stores all 256 bytes, sent without a content type", async () => {
  await wrangler("key", "put", "bytes", "--path", file("bytes.bin", ALL_BYTES), ...here);
  assert.deepEqual(await wrangler("key", "get", "bytes", ...here), ALL_BYTES);
});

await check("key put --metadata --ttl shows in key list", async () => {
  const start = nowSeconds();
  await wrangler("key", "put", "meta", "v", "--metadata", '{"who":"Zoë"}', "--ttl", "300", ...here);
  const [key, ...others] = await list("meta");
  assert.deepEqual([key?.name, key?.metadata, others], ["meta", { who: "Zoë" }, []]);
  assertExpiry(key?.expiration, start, 300);
  assert.equal(await stored("meta"), "v");
});

await check("key delete, after which key get fails with 404", async () => {
  await resultOf("PUT", `/${id}/values/deleted`, "v");
  await wrangler("key", "delete", "deleted", ...here);
  assert.equal(await stored("deleted"), 404);
  assert.match((await attempt(["key", "get", "deleted", ...here])).output, /404/);
});

await check("bulk put of 1,200 pairs, key list over two pages, bulk get, bulk delete", async () => {
  const keys = numbered("bulk/", 1200);
  const pairs = keys.map((key) => ({ key, value: `value of ${key}` }));
  await wrangler("bulk", "put", file("pairs.json", pairs), ...here);
  const listed = (await list("bulk/")).map((key) => key.name);
  assertSameKeys(listed, keys);
  const got = String(await wrangler("bulk", "get", file("two.json", [keys[7], "none"]), ...here));
  const values = JSON.parse(got.slice(got.indexOf("{"), got.lastIndexOf("}") + 1));
  assert.deepEqual(values, { "bulk/00007": "value of bulk/00007", none: null });
  await wrangler("bulk", "delete", file("keys.json", keys), "--force", ...here);
  assert.deepEqual(await listKeys(id, "bulk/"), []);
});

await check("a refusal ends the command with Cloudflare's code", async () => {
  const short = await attempt(["key", "put", "refused", "v", "--ttl", "59", ...here]);
  assert.ok(short.failed && short.output.includes("code: 10034"), short.output);
  const stranger = await attempt(["key", "put", "refused", "v", ...here], wrongToken);
  assert.ok(stranger.failed && stranger.output.includes("code: 10000"), stranger.output);
  assert.equal(await stored("refused"), 404);
});

finish();
