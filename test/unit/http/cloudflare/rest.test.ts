import { beforeEach, describe, expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { addToken } from "../../../support/access-tokens.ts";
import {
  createHttpWorld,
  type HttpWorld,
  START_MS,
  settingsWith,
} from "../../../support/http-world.ts";
import { API, NO_QUORUM, repeated, rest, stored } from "./requests.ts";

const NOW = START_MS / 1000;
const VALUE = "/default/values/k";

let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

test.each<[string, string, string, unknown]>([
  ["GET", VALUE, "404 10009", undefined],
  ["GET", "/missing/keys", "404 10013", undefined],
  ["GET", "/No!/keys", "400 10011", undefined],
  ["DELETE", "/gyre-cloudflare-titles", "400 10011", undefined],
  ["DELETE", "/default", "400 10021", undefined],
  ["GET", "/", "404 7003", undefined],
  ["POST", VALUE, "405 10405", ""],
  ["POST", "", "400 10019", {}],
  ["POST", "", "400 10021", { title: "t".repeat(513) }],
  ["POST", "", "400 10012", { title: "t", jurisdiction: "eu" }],
  ["PUT", "/missing", "404 10013", { title: "t" }],
  ["PUT", "/default/values/", "400 10021", ""],
  ["PUT", "/default/values/%ff", "400 10021", ""],
  ["PUT", "/default/values/a/../b", "400 10021", ""],
  ["PUT", `${VALUE}?expiration_ttl=59`, "400 10034", ""],
  ["PUT", `${VALUE}?expiration_ttl=60s`, "400 10034", ""],
  ["PUT", `${VALUE}?expiration=${NOW + 59}`, "400 10021", ""],
  ["PUT", `${VALUE}?ttl=60`, "400 10021", ""],
  ["GET", "/default/keys?limit=9", "400 10021", undefined],
  ["GET", "/default/keys?cursor=x", "400 10021", undefined],
  ["POST", "/default/bulk/get", "400 10029", { keys: [] }],
  ["POST", "/default/bulk/get", "414 10021", { keys: ["k".repeat(513)] }],
])("%s %s is refused with %s", async (method, path, outcome, json) => {
  expect((await rest(world, method, path, json)).outcome).toBe(outcome);
  expect(world.store.puts).toEqual([]);
});

describe("a key", () => {
  test("may have dot segments and backslashes, if they are encoded", async () => {
    await rest(world, "PUT", `/default/values/${encodeURIComponent("../a\\b")}`, 1);
    expect(await stored(world, "../a\\b")).toBe("1");
  });

  test("is served as bytes, whatever type the native API stored", async () => {
    const headers = { "content-type": "text/html" };
    await world.call("PUT", "/v1/kv/default/k?ttl=90.5", { body: "<p>", headers });
    const response = await world.call("GET", API + VALUE);
    expect(response.headers.get("content-type")).toBe("application/octet-stream");
    expect(response.headers.get("expiration")).toBe(String(NOW + 90));
  });

  test("follows its namespace's settings, but never shows siblings", async () => {
    world.settings.set(
      1,
      settingsWith({ conflict: "siblings", consistency: "all", defaultTtlSeconds: 5 }),
    );
    await rest(world, "PUT", VALUE, 1);
    await world.call("GET", API + VALUE);
    expect(world.store.gets).toMatchObject([{ conflict: "latest", consistency: { level: "all" } }]);
    expect((await rest(world, "GET", "/default/keys")).result).toEqual([
      { name: "k", expiration: NOW + 5 },
    ]);
    expect(world.store.lists).toMatchObject([{ conflict: "latest" }]);
  });

  test("takes a large value and exact metadata from a form", async () => {
    const value = "é".repeat(200_000);
    const head = "--b\r\ncontent-disposition: form-data; name=";
    const body = `${head}value\r\n\r\n${value}\r\n${head}metadata\r\n\r\n9007199254740993\r\n--b--`;
    const headers = { "content-type": "multipart/form-data; boundary=b" };
    await world.call("PUT", API + VALUE, { body, headers });
    expect((await stored(world, "k")) === value).toBe(true);
    const metadata = await world.call("GET", `${API}/default/metadata/k`);
    expect(await metadata.text()).toContain('"result":9007199254740993');
  });

  test("whose write has an unknown outcome says so, and counts as a failed put", async () => {
    world.store.failures.push(NO_QUORUM);
    const { outcome, errors } = await rest(world, "PUT", VALUE, 1);
    expect(outcome).toBe("503 10001");
    expect(errors[0]?.gyre).toMatchObject({ code: "quorum_not_reached", indeterminate: true });
    expect(errors[0]?.message).not.toContain("idempotency");
    expect(world.service.metrics.totals().operations).toMatchObject([
      { name: "put", serverErrors: 1 },
    ]);
  });
});

test("a token may come as an API key, and sees only its own namespaces", async () => {
  await rest(world, "POST", "", { title: "Secret" });
  world.access.state = "closed";
  const token = addToken(world.access, [{ allow: ["read"], namespace: "default", prefix: "" }]);
  for (const name of ["x-auth-key", "x-auth-user-service-key"]) {
    const response = await world.call("GET", API, { headers: { [name]: token } });
    expect(await response.json()).toMatchObject({
      result: [{ id: "default" }],
      result_info: { total_count: 1 },
    });
  }
});

describe("a listing behind deleted keys", () => {
  async function listAfterEmptyPages(count: number) {
    await rest(world, "PUT", VALUE, 1);
    const list = world.store.list.bind(world.store);
    let left = count;
    world.store.list = async (request) => {
      if (left-- <= 0) return await list(request);
      world.advance(1_000);
      return { status: "ok", keys: [], complete: false, lastKey: utf8Encode("a") };
    };
    return await rest(world, "GET", "/default/keys");
  }

  test("reads on to its first key", async () => {
    expect((await listAfterEmptyPages(20)).result).toEqual([{ name: "k" }]);
  });

  test("fails at its time limit, rather than look complete", async () => {
    expect((await listAfterEmptyPages(60)).outcome).toBe("503 10001");
  });
});

describe("a namespace", () => {
  type Titled = { id: string; title: string };
  const create = (title: string) => rest<Titled>(world, "POST", "", { title });
  const titles = async (query = "") =>
    (await rest<Titled[]>(world, "GET", `?order=title${query}`)).result.map(({ title }) => title);

  test("has a unique title, which a rename frees", async () => {
    const long = "😀".repeat(512);
    const { id } = (await create("A / b")).result;
    expect(id).toMatch(/^[0-9a-f]{32}$/);
    expect((await create("A / b")).outcome).toBe("400 10014");
    expect((await rest(world, "PUT", `/${id}`, { title: "default" })).outcome).toBe("400 10014");
    await rest(world, "PUT", `/${id}`, { title: long });
    expect((await create("A / b")).result.id).not.toBe(id);
    expect(await titles()).toEqual(["A / b", "default", long]);
    expect(await titles("&direction=desc&per_page=2&page=2")).toEqual(["A / b"]);
  });

  test("whose creation failed halfway can be created again", async () => {
    await create("A");
    world.createOutcome = { status: "unavailable", reason: "no majority" };
    expect((await create("B")).outcome).toBe("503 10001");
    world.createOutcome = null;
    expect(await titles()).toEqual(["A", "default"]);
    expect((await create("B")).outcome).toBe("200");
  });

  test("is not listed under its name while its title cannot be read", async () => {
    await create("A");
    world.store.failures.push({ status: "overloaded" });
    expect((await rest(world, "GET", "")).outcome).toBe("503 10001");
  });

  test("survives a delete of the key `..`, which a URL parser has resolved", async () => {
    const { id } = (await create("A")).result;
    const response = await world.call("DELETE", `${API}/${id}/values/..`, { hidesTarget: true });
    expect([response.status, await titles()]).toEqual([404, ["A", "default"]]);
  });
});

describe("a bulk write", () => {
  const pairs = (...keys: string[]) => keys.map((key, index) => ({ key, value: String(index) }));
  const put = (items: unknown) => rest(world, "PUT", "/default/bulk", items);

  test.each([
    ["a misspelled field", { expirationTtl: 60 }, "400 10012"],
    ["a short TTL", { expiration_ttl: 1 }, "400 10034"],
    ["a date in milliseconds", { expiration: START_MS }, "400 10012"],
    ["long metadata", { metadata: "m".repeat(1023) }, "413 10021"],
    ["too long a value", { value: "v".repeat(100_001) }, "413 10021"],
    ["bad base64 at its end", { value: `${"A".repeat(80_003)}!`, base64: true }, "400 10021"],
  ])("writes nothing if its last item has %s", async (_, fields, outcome) => {
    world.settings.set(1, settingsWith({ valueBytesMax: 100_000 }));
    const refused = await put([...pairs("a"), { key: "b", value: "", ...fields }]);
    expect([refused.outcome, world.store.puts]).toEqual([outcome, []]);
    expect(refused.errors[0]?.message).toContain("item 1");
  });

  test("keeps the last of duplicates, and repeats what a busy node did not start", async () => {
    world.store.failures.push({ status: "overloaded" });
    const { result } = await put(pairs("a", "b", "a"));
    expect(result).toEqual({ successful_key_count: 3, unsuccessful_keys: [] });
    expect(await stored(world, "a")).toBe("2");
  });

  // They got only the rest of their batch's time, so a slow node failed the request with unknown outcomes.
  test("gives writes that start late a whole timeout", async () => {
    const { store } = world;
    const putNow = store.put.bind(store);
    store.put = (request) => {
      world.advance(4_000);
      return putNow(request);
    };
    await put(pairs(...Array.from({ length: 40 }, (_, n) => String(n))));
    expect(store.puts.map(({ timeoutMs }) => timeoutMs)).toEqual(new Array(40).fill(5_000));
  });

  test("gives up when it makes no progress", async () => {
    world.store.failures.push({ status: "overloaded" });
    expect((await put(pairs("a"))).outcome).toBe("503 10001");
  });

  test("that fails in part is an error, and names the failed and the skipped keys", async () => {
    world.store.failures.push(NO_QUORUM);
    const { outcome, result } = await put(
      pairs(...Array.from({ length: 1001 }, (_, n) => `k${n}`)),
    );
    expect(outcome).toBe("503 10001");
    expect(result).toEqual({ successful_key_count: 999, unsuccessful_keys: ["k0", "k1000"] });
  });

  test("stops when its client has disconnected", async () => {
    const init = { method: "PUT", body: JSON.stringify(pairs("a")), signal: AbortSignal.abort() };
    await world.app.fetch(new Request(`http://localhost${API}/default/bulk`, init));
    expect(world.store.puts).toEqual([]);
  });

  test("may announce 100 MB, and returns its memory when the body ends early", async () => {
    const status = async (bytes: number) => {
      const { body } = repeated(utf8Encode("["), 1);
      const headers = { "content-length": String(bytes) };
      return (await world.call("PUT", `${API}/default/bulk`, { body, headers })).status;
    };
    expect([await status(1e8), await status(1e8), await status(1e8 + 1)]).toEqual([400, 400, 413]);
  });
});

describe("a bulk get", () => {
  const get = (json: object) =>
    rest<{ values: Record<string, unknown> }>(world, "POST", "/default/bulk/get", json);
  const openFiles = () => [...world.store.values.held.values()].filter((count) => count > 0);

  test("returns a large value as text and as JSON, under any key", async () => {
    const text = '😀é"\u0001'.repeat(40_000);
    await rest(world, "PUT", "/default/values/__proto__", text);
    const keys = ["__proto__", "none", "none"];
    for (const [type, value] of [
      ["json", text],
      ["text", JSON.stringify(text)],
    ]) {
      const { values } = (await get({ keys, type, withMetadata: true })).result;
      expect(Object.entries(values)).toEqual([
        ["__proto__", { value, metadata: null }],
        ["none", null],
      ]);
    }
    expect(openFiles()).toEqual([]);
  });

  test("fails as a whole, and closes the values that it has opened", async () => {
    await world.call("PUT", API + VALUE, { body: `1,"other":${"1".repeat(300_000)}` });
    expect((await get({ keys: ["k"], type: "json" })).outcome).toBe("400 10021");
    world.store.failures.push({ status: "overloaded" });
    expect((await get({ keys: ["a", "k"] })).outcome).toBe("503 10001");
    expect(openFiles()).toEqual([]);
  });
});

test.each([
  ["an option", "?expiration_ttl=1", {}, 400, 10],
  ["its announced length", "", { "content-length": "1000000" }, 413, 10],
  ["its length, halfway", "", {}, 413, 5],
])("a put is refused for %s without reading on", async (_, query, headers, status, unread) => {
  world.settings.set(1, settingsWith({ valueBytesMax: 400_000 }));
  const sender = repeated(new Uint8Array(100_000), 10);
  const response = await world.call("PUT", API + VALUE + query, { headers, body: sender.body });
  expect([response.status, sender.unread]).toEqual([status, unread]);
});
