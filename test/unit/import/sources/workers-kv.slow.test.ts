import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { runCli } from "../../../../src/cli/main.ts";
import { VALUE_BYTES_MAX } from "../../../../src/core/base/limits.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { writeEndlessly } from "../../../support/endless-bytes.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";
import {
  API_TOKEN,
  startWorkersKv,
  type WorkersKvServer,
} from "../../../support/workers-kv-server.ts";

const ADDRESS = "workers-kv://account/namespace";
const PAIRS = [
  { name: "a/../b c?é%+", value: "text", expiration: 4_000_000_000, metadata: { n: 1 } },
  { name: "binary", value: new Uint8Array([0, 0xff]) },
  { name: "empty", value: "" },
  { name: "gone", value: null },
  { name: "last", value: "z" },
];
const EXPORTED = [
  { key: "a/../b c?é%+", value: "text", expiration: 4_000_000_000, metadata: { n: 1 } },
  { key: "binary", value_b64: "AP8=" },
  { key: "empty", value: "" },
  { key: "last", value: "z" },
];

let platform: FakePlatform;
let world: HttpWorld;
let source: WorkersKvServer;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  source = await startWorkersKv(PAIRS);
  platform.servers.set(ORIGIN, serverOf(world));
  platform.environment["GYRE_SOURCE_SECRET"] = API_TOKEN;
});
afterEach(() => source.close());

/** Only requests to the source use the network. */
function run(...flags: string[]): Promise<number> {
  source.requests.length = 0;
  return runCli(["import", ADDRESS, "--source-url", source.url, "--retry-seconds", "1", ...flags], {
    ...platform,
    fetch: (url, init) => (url.startsWith(source.url) ? fetch : platform.fetch)(url, init),
  });
}

const textOf = async (path: string) => (await platform.files.readText(path)) ?? "";
const valuesRead = () => source.requests.flatMap(({ path }) => path.split("/values/")[1] ?? []);

async function exported(): Promise<unknown[]> {
  await platform.run("export", "out");
  return (await textOf("out"))
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));
}

test("values, expiry and metadata arrive past empty pages, and a vanished key is named", async () => {
  expect(await run("--json")).toBe(0);
  expect(Object.values(JSON.parse(platform.outText()).skipped)).toEqual([
    { count: 1, examples: ["gone"] },
  ]);
  expect(platform.stored.size).toBe(0);
  expect(await exported()).toEqual(EXPORTED);
});

test("--bulk-get reads singly only what is not text", async () => {
  expect(await run("--bulk-get")).toBe(0);
  expect(valuesRead()).toEqual(["binary", "gone"]);
  expect(await exported()).toEqual(EXPORTED);
});

test("a key with a 404 is read in bulk, or fails while the source lists it", async () => {
  source.close();
  const binary = new Uint8Array([0xff]);
  source = await startWorkersKv([
    { name: "a\u001fb", value: "text", metadata: { n: 1 }, isHidden: true },
    { name: "c ^d", value: binary, isHidden: true },
    { name: "expired", value: binary, expiration: 1, isHidden: true },
    { name: "gone", value: null },
    { name: "gone too", value: "no" },
  ]);
  expect(await run("--json")).toBe(1);
  const { failed, skipped, converted, losses } = JSON.parse(platform.outText());
  expect(losses).toEqual(["conversions"]);
  expect([failed, Object.values(skipped), Object.values(converted)]).toEqual([
    1,
    [{ count: 2, examples: ["expired", "gone"] }],
    [{ count: 1, examples: ["a\u001fb"] }],
  ]);
  expect(platform.errText()).toContain('key "c ^d": the source lists this key');
  expect(await exported()).toEqual([
    { key: "a\u001fb", value: "text", metadata: { n: 1 } },
    { key: "gone too", value: "no" },
  ]);
});

test("parallel requests leave a fifth of the announced quota", async () => {
  const names = Array.from({ length: 100 }, (_, index) => `k${index}`);
  const remaining: number[] = [];
  let [resetMs, left] = [0, 0];
  // In memory, because the fake clock runs ahead of a real socket.
  platform.servers.set(new URL(source.url).origin, async ({ target }) => {
    const nowMs = platform.clock.monotonicMs();
    if (nowMs >= resetMs) [resetMs, left] = [nowMs + 300_000, 60];
    remaining.push(--left);
    const ratelimit = `"default";r=${left};t=${Math.ceil((resetMs - nowMs) / 1000)}`;
    const page = { success: true, result: names.map((name) => ({ name })) };
    return new Response(target.includes("/keys") ? JSON.stringify(page) : "v", {
      headers: { ratelimit, "ratelimit-policy": '"default";q=60;w=300' },
    });
  });
  expect(await platform.run("import", ADDRESS, "--source-url", source.url)).toBe(0);
  expect(world.store.puts.length).toBe(100);
  expect(Math.min(...remaining)).toBeGreaterThanOrEqual(60 / 5);
  const windows = remaining.filter((count) => count === 59).length;
  expect(platform.errText().match(/quota.*waiting/g)?.length).toBe(windows - 1);
});

test("a rate limit is waited out beyond --retry-seconds, and a 502 is retried", async () => {
  const statuses = [502, 429, 502];
  source.intercept = (path, response) => {
    const status = path === "/values/last" && statuses.shift();
    return status && response.writeHead(status, { "retry-after": "30" }).end();
  };
  expect(await run()).toBe(0);
  expect(platform.clock.monotonicMs()).toBeGreaterThan(30_000);
  expect(await exported()).toEqual(EXPORTED);
});

test.each([
  ["--dry-run", "import: 4 checked"],
  ["--json", "import: 4 read, 0 imported"],
])("a slow source shows progress with %s", async (flag, line) => {
  let attempts = 0;
  source.intercept = (path, response) =>
    path === "/values/last" &&
    attempts++ === 0 &&
    response.writeHead(429, { "retry-after": "6" }).end();
  expect(await run(flag)).toBe(0);
  expect(platform.errText()).toContain(line);
});

test("a signal ends the wait for a rate limit", async () => {
  source.intercept = (path, response) => {
    if (path !== "/values/last") return false;
    for (const stop of platform.stopListeners) stop("SIGINT");
    return response.writeHead(429, { "retry-after": "300" }).end();
  };
  expect(await run()).toBe(1);
  expect(platform.clock.monotonicMs()).toBe(0);
});

test.each([
  ["status 429", "/values/last", 429, ""],
  ["status 404", "/values/last", 404, "<html>"],
  ["not a response of Cloudflare's API", "/keys", 200, "<html>"],
  [
    "has no cursor",
    "/keys",
    200,
    JSON.stringify({ success: true, result: new Array(1000).fill({ name: "k" }) }),
  ],
  ["repeats a cursor", "/keys", 200, '{"success":true,"result":[],"result_info":{"cursor":"x"}}'],
])("the import fails with: %s", async (reason, start, status, body) => {
  source.intercept = (path, response) =>
    path.startsWith(start) && response.writeHead(status, { "retry-after": "3600" }).end(body);
  expect(await run()).toBe(1);
  expect(platform.errText()).toContain(reason);
});

test.each([
  ["/keys", "stops the import", 1, []],
  ["/values/binary", "fails that key only", 1, EXPORTED.toSpliced(1, 1)],
  ["/bulk/get", "is replaced by single requests", 0, EXPORTED],
])("an endless response to %s %s", async (start, _, code, stored) => {
  source.intercept = (path, response) => path.startsWith(start) && writeEndlessly(response);
  expect(await run("--bulk-get")).toBe(code);
  expect(platform.errText().includes(`more than ${VALUE_BYTES_MAX} bytes`)).toBe(code === 1);
  expect(await exported()).toEqual(stored);
});

test("a value of the largest size is read", async () => {
  source.intercept = (path, response) =>
    path === "/values/last" && response.end(new Uint8Array(VALUE_BYTES_MAX));
  expect(await run("--dry-run")).toBe(0);
});

describe("credentials", () => {
  test("do not follow a redirect", async () => {
    source.intercept = (_, response) => response.writeHead(307, { location: "/elsewhere" }).end();
    expect(await run()).toBe(1);
    expect(source.requests.length).toBe(1);
    expect(platform.errText()).toContain("redirect");
  });

  test("of Gyre never go to the source", async () => {
    platform.environment["GYRE_SOURCE_SECRET"] = undefined;
    platform.environment["GYRE_TOKEN"] = "token-of-gyre";
    expect(await run()).toBe(1);
    expect(source.requests.map(({ headers }) => headers.includes("token-of-gyre"))).toEqual([
      false,
    ]);
  });

  test("come from a file as Notepad saves it, and are hidden when the server echoes them", async () => {
    platform.environment["GYRE_SOURCE_SECRET"] = "hunter2";
    expect(await run()).toBe(1);
    expect(platform.errText()).toContain("Bearer [secret]");
    await platform.files.writeText("secret", `\uFEFF${API_TOKEN}\r\n`);
    expect(await run("--source-secret-file", "secret", "--dry-run")).toBe(0);
    expect(world.store.puts).toEqual([]);
  });

  test.each([
    "redis://:hunter2@127.0.0.1",
    "redis://user:12/hunter2@127.0.0.1",
    "redis://127.0.0.1?password=hunter2",
    "redis://:hunter2@127.0.0.1 --format csv",
    "redis://127.0.0.1 --source-secret-file hunter2",
    "https://user:hunter2@127.0.0.1",
    `${ADDRESS} --source-url http://hunter2@127.0.0.1`,
  ])("in `%s` are refused without being shown", async (line) => {
    expect(await platform.run("import", ...line.split(" "))).toBe(2);
    expect(platform.errText()).not.toContain("hunter2");
  });
});

describe("after the source failed", () => {
  let journal: string;

  beforeEach(async () => {
    source.intercept = (path, response) => path === "/values/last" && response.writeHead(503).end();
    expect(await run()).toBe(1);
    source.intercept = () => false;
    journal = [...platform.stored.keys()].join();
  });

  test("the journal has digests, and neither keys nor the token", async () => {
    const [header = "", batch = ""] = (await textOf(journal)).split("\n");
    expect(JSON.parse(header)).toMatchObject({ version: 3, source: `${ADDRESS} at ${source.url}` });
    expect(JSON.parse(batch).keys).toContain("9a3a45d01531a20e89ac6ae1");
    expect(header + batch).not.toMatch(new RegExp(`${API_TOKEN}|binary`));
  });

  test("--resume reads only the other values, despite a torn line", async () => {
    await platform.files.writeText(journal, `${await textOf(journal)}{"keys":["12`);
    expect(await run("--resume", journal, "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ imported: 1, resumed: 3, items: 4 });
    expect(valuesRead()).toEqual(["gone", "last"]);
    expect(await exported()).toEqual(EXPORTED);
  });

  test("the same command also restores a key that was deleted since", async () => {
    await world.call("DELETE", "/v1/kv/default/binary");
    expect(await run("--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ imported: 2, resumed: 2 });
    expect(await exported()).toEqual(EXPORTED);
  });

  test.each([
    ["//account", "belongs to an import from"],
    ["default", "belongs to an import into"],
    ["keys", "Cannot parse the journal"],
    ["gyre", "is not the journal"],
  ])("a journal with another %s is refused and kept", async (part, reason) => {
    const text = (await textOf(journal)).replace(part, "other");
    await platform.files.writeText(journal, text);
    expect(await run("--resume", journal)).not.toBe(0);
    expect(platform.errText()).toContain(reason);
    expect(await textOf(journal)).toBe(text);
  });
});
