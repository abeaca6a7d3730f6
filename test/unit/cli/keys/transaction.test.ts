/** `gyre transaction`, against a whole node. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";

let cluster: LiveCluster;

function newPlatform(input = ""): FakePlatform {
  const platform = createFakePlatform();
  platform.servers.set(cluster.url, cluster.server);
  platform.stdinBytes = new TextEncoder().encode(input);
  platform.stored.set("ops.json", platform.stdinBytes);
  // Each run needs its own idempotency key, as it has outside tests.
  Object.assign(platform.random, {
    bytes: (count: number) => crypto.getRandomValues(new Uint8Array(count)),
  });
  return platform;
}

async function run(platform: FakePlatform, ...args: string[]) {
  const code = await platform.run("transaction", "-n", "app", ...args);
  return { code, out: platform.outText(), err: platform.errText() };
}

const send = (operations: unknown, ...flags: string[]) =>
  run(newPlatform(), JSON.stringify(operations), ...flags);

async function read(...keys: string[]): Promise<Record<string, unknown>[]> {
  return JSON.parse((await send(keys.map((key) => ({ op: "get", key })))).out);
}

beforeAll(async () => {
  cluster = await LiveCluster.start(7070, ["eu"]);
  await newPlatform().run(..."namespace create app --kind atomic --transactions true".split(" "));
});
afterAll(() => cluster.stop());

test("an export warns that it can hold part of a transaction, where there are any", async () => {
  for (const namespace of ["app", "default"]) {
    const platform = newPlatform();
    expect(await platform.run("export", "-n", namespace)).toBe(0);
    expect(platform.errText().includes("part of a transaction")).toBe(namespace === "app");
    expect(platform.outText()).not.toContain("Warning");
  }
});

test("a put takes text, JSON with exact numbers, or base64, and gets show them", async () => {
  const body = `{"ops":[{"op":"put","key":"text","text":"é"},{"op":"put","key":"bytes","value":"/w=="},
    {"op":"put","key":"json","json":{"id":12345678901234567890}},{"op":"put","key":"null","json":null}]}`;
  const { out } = await run(newPlatform(body), "--json");
  const { ok, revision, etag } = JSON.parse(out);
  expect(ok).toBe(true);
  expect(await read("text", "bytes", "json", "null", "none")).toMatchObject([
    { key: "text", value: "é", revision, etag },
    { value_b64: "/w==" },
    { value: '{"id":12345678901234567890}', contentType: "application/json" },
    { value: "null" },
    { key: "none", missing: true },
  ]);
  expect(await run(newPlatform(body), "--file", "ops.json")).toEqual({
    code: 0,
    out: expect.stringMatching(/^committed as revision \d+\n$/),
    err: "",
  });
});

test("a refusal names its operation, and writes nothing", async () => {
  const operations = [
    { op: "add", key: "to", by: 1 },
    { op: "add", key: "from", by: -1, min: 0 },
  ];
  expect(await send(operations)).toEqual({
    code: 1,
    out: "",
    err: expect.stringContaining('1 (add "from")'),
  });
  const { code, out } = await send(operations, "--json");
  expect([code, JSON.parse(out)]).toEqual([
    1,
    { ok: false, key: "from", reason: "out_of_range", value: 0 },
  ]);
  expect(await read("to")).toEqual([{ key: "to", missing: true }]);
});

test("malformed input is a usage error, and the node refuses an unknown field", async () => {
  const inputs = [
    "",
    "ops.json",
    "null",
    '{"op":"delete","key":"k"}',
    '{"ops":[{"op":"delete","key":"k"}],"ifMatch":"1"}',
    "[null]",
    '[{"op":"delete"}]',
    '[{"op":"put","key":"k"}]',
    '[{"op":"put","key":"k","text":1}]',
    '[{"op":"put","key":"k","text":"a","json":1}]',
  ];
  for (const input of inputs)
    expect([input, (await run(newPlatform(input))).code]).toEqual([input, 2]);
  expect((await send([], "--file", "ops.json")).code).toBe(2);
  for (const op of ["get", "delete"]) {
    const refused = { code: 1, err: expect.stringContaining("ifmatch") };
    expect(await send([{ op, key: "k", ifmatch: "*" }])).toMatchObject(refused);
  }
});

test("a value that is not base64 is a usage error that names the field for text", async () => {
  for (const value of ["hello", 5, { name: "Tea" }]) {
    const refused = { code: 2, err: expect.stringContaining('"text"') };
    expect(await send([{ op: "put", key: "k", value }])).toMatchObject(refused);
  }
});

test("after an unknown outcome, the advised key repeats the transaction without a second effect", async () => {
  const operations = [{ op: "add", key: "once", by: 1 }];
  const platform = newPlatform();
  platform.servers.set(cluster.url, async (...request) => {
    await cluster.server(...request);
    throw new TypeError("fetch failed", { cause: new Error("socket hang up") });
  });
  const { code, err } = await run(platform, JSON.stringify(operations));
  expect(code).toBe(3);
  const advice = /--idempotency-key \w+/.exec(err)?.[0].split(" ") ?? [];
  expect((await send(operations, ...advice)).code).toBe(0);
  expect(await read("once")).toMatchObject([{ value: "1" }]);
});

test("a file in UTF-8 is stored as it is, and another one is refused by its name", async () => {
  const put = { op: "put", key: "\ufeffkey", text: "\ufeffCaf\ufffd" };
  expect(
    (await run(newPlatform(`\ufeff${JSON.stringify([put])}`), "--file", "ops.json")).code,
  ).toBe(0);
  expect(await read(put.key)).toMatchObject([{ key: put.key, value: put.text }]);
  const platform = newPlatform();
  platform.stored.set("ops.json", Buffer.from('[{"op":"put","key":"a","text":"Café"}]', "latin1"));
  const { code, err } = await run(platform, "--file", "ops.json");
  expect([code, err]).toEqual([2, expect.stringContaining("ops.json: it is not valid UTF-8")]);
});
