import { beforeEach, expect, test } from "bun:test";
import { createHttpWorld, type HttpWorld, settingsWith } from "../../../support/http-world.ts";
import { bound, repeated, stored } from "./requests.ts";

let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

test.each(["metrics", "v1/kv/default/a", "client/v4/x", "bulk/get", "a+b"])(
  "the path /%s is a key",
  async (key) => {
    expect((await bound(world, "GET", `/${key}`)).status).toBe(404);
    await bound(world, "PUT", `/${key}`, { body: "v" });
    expect(await stored(world, key)).toBe("v");
    await bound(world, "DELETE", `/${key}`);
    expect(await stored(world, key)).toBeNull();
  },
);

test.each(["missing", "", "Not a name"])(
  "the namespace %j is an error, and not 404",
  async (id) => {
    const headers = { "gyre-binding": id };
    expect((await bound(world, "GET", "/k", { headers })).status).toBe(400);
    expect((await bound(world, "GET", "/", { headers })).status).toBe(400);
  },
);

test.each([
  ["its token", { authorization: "Bearer gyre_wrong" }, 401],
  ["its origin", { origin: "https://other.example" }, 403],
  ["its namespace", { "gyre-binding": "missing" }, 400],
  ["its announced length", { "content-length": "1000000" }, 413],
  ["its length, halfway", {}, 413],
])("a put that is refused for %s is read to its end", async (_, headers, status) => {
  world.settings.set(1, settingsWith({ valueBytesMax: 400_000 }));
  const sender = repeated(new Uint8Array(100_000), 10);
  const response = await bound(world, "PUT", "/k", { headers, body: sender.body });
  expect([response.status, sender.unread, world.store.puts.length]).toEqual([status, 0, 0]);
});

test("a refused body is not read without limit", async () => {
  const sender = repeated(new Uint8Array(2 ** 20), 300);
  await bound(world, "PUT", "/k?expiration_ttl=1", { body: sender.body });
  expect(sender.unread).toBe(300 - 257);
});

test("metadata arrives as UTF-8, and leaves as one line of ASCII", async () => {
  await bound(world, "PUT", "/a", { body: "", headers: { "cf-kv-metadata": '"\xc3\xa9"' } });
  const headers = { "gyre-metadata": encodeURIComponent('[\n"😀\x7f",1.0]\r\n') };
  await world.call("PUT", "/v1/kv/default/b", { body: "", headers });
  const sent = async (path: string) =>
    (await bound(world, "GET", path)).headers.get("cf-kv-metadata");
  expect(await sent("/a")).toBe('"\\u00e9"');
  expect(await sent("/b")).toBe('[ "\\ud83d\\ude00\\u007f",1.0]');
  const page = await (await bound(world, "GET", "/?prefix=a")).json();
  expect(page).toEqual({ keys: [{ name: "a", metadata: '"é"' }], list_complete: true });
});

test("cacheTtl lets single and bulk gets use the stale cache for that long", async () => {
  await bound(world, "PUT", "/k", { body: "v" });
  await bound(world, "GET", "/k?cache_ttl=30");
  world.advance(29_000);
  const bulk = await bound(world, "POST", "/bulk/get", { body: '{"keys":["k"],"cacheTtl":"300"}' });
  expect(await bulk.json()).toEqual({ k: "v" });
  expect((await bound(world, "GET", "/k?cache_ttl=31536000")).status).toBe(200);
  expect(world.store.gets).toHaveLength(1);
  world.advance(2_000);
  await bound(world, "GET", "/k?cache_ttl=30");
  expect(world.store.gets).toHaveLength(2);
});

test("workerd's host name is served to workerd, and not to a web page", async () => {
  const status = async (host: string, headers: Record<string, string>) =>
    (await world.app.fetch(new Request(`http://${host}/`, { headers }))).status;
  const binding = { "gyre-binding": "default" };
  expect(await status("fake-host", binding)).toBe(200);
  expect(await status("fake-host", {})).toBe(403);
  expect(await status("fake-host", { ...binding, "user-agent": "Mozilla/5.0" })).toBe(403);
  expect(await status("other.example", binding)).toBe(403);
});

test("the reason phrase has the message, with the client's text as printable ASCII", async () => {
  const statusLine = { statusMessage: "" };
  const headers = { "gyre-binding": "default" };
  const request = new Request("http://localhost/k?cache_ttl=a%0D%0A%C3%A9", { headers });
  await world.app.fetch(request, { statusLine });
  expect(statusLine.statusMessage).toContain("cache_ttl of a  \\u00e9.");
});
