/** `gyre top`, and the usage and limits in `gyre namespace`. */
import { beforeEach, expect, test } from "bun:test";
import { addToken } from "../../../support/access-tokens.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

/** Changes the JSON of the responses whose target ends with `ending`. */
function rewrite(ending: string, change: (text: string) => string): void {
  const server = platform.servers.get(ORIGIN) ?? serverOf(world);
  platform.servers.set(ORIGIN, async (request) => {
    const response = await server(request);
    return request.target.endsWith(ending)
      ? Response.json(JSON.parse(change(await response.text())))
      : response;
  });
}

test("top prints titled tables, keys as text that a terminal cannot execute, and missing members", async () => {
  await platform.run(
    "namespace",
    "create",
    "users",
    "--partition-key-delimiter=:",
    "--partition-key-depth=1",
  );
  for (const key of ["u:1", "u:2", "u:3"]) await world.call("GET", `/v1/kv/users/${key}`);
  for (const method of ["GET", "DELETE"]) await world.call(method, "/v1/kv/default/a%1B%5B2J");
  expect(await platform.run("top")).toBe(0);
  expect(platform.outText().split("\n")).toEqual([
    "Busiest namespaces",
    "READS/S  WRITES/S  LISTS/S  REFUSED/S  NAMESPACE",
    "3        0         0        0          users",
    "1        1         0        0          default",
    "",
    "Busiest tokens, with refused requests",
    "REQUESTS/S  TOKEN   NAME",
    "5           (none)",
    "",
    "Busiest partition keys, with refused requests",
    "REQUESTS/S  NAMESPACE  PARTITION KEY",
    "3           users      u:",
    "",
    "Busiest keys, with refused requests",
    "REQUESTS/S  NAMESPACE  KEY",
    "2           default    a\\u001b[2J",
    "Missing from these figures: node 00000000 does not respond",
    "",
  ]);
});

test("top shortens a long key in the middle", async () => {
  for (const _ of [1, 2]) await world.call("GET", `/v1/kv/default/a${"-".repeat(400)}z`);
  expect(await platform.run("top")).toBe(0);
  expect(platform.outText()).toMatch(/^2 +default +a-{46}\.\.\.-{46}z$/m);
});

test("namespace list marks quotas and shows expired bytes, within 120 columns whatever the names", async () => {
  world.usedBytes = 980;
  rewrite("/usage", (text) => text.replace('"expiredBytes":0', '"expiredBytes":2048'));
  const long = "l".repeat(63);
  for (const [name, quota] of [
    ["near", "1000"],
    [long, "900"],
    ["roomy", "1MiB"],
  ] as const)
    await platform.run("namespace", "create", name, "--bytes-max", quota, "--protected", "true");
  expect(await platform.run("namespace", "list")).toBe(0);
  const lines = platform.outText().trimEnd().split("\n");
  expect(lines.map((line) => line.split(/ {2,}/).slice(0, 5)).sort()).toEqual([
    ["NAME", "KEYS", "SIZE", "QUOTA", "EXPIRED"],
    ["default", "10", "980 B", "-", "2.0 KiB"],
    [long, "10", "980 B", "109% of 900 B, ABOVE", "-"],
    ["near", "10", "980 B", "98% of 1000 B, NEAR", "-"],
    ["roomy", "10", "980 B", "0% of 1.0 MiB", "-"],
  ]);
  expect(lines.filter((line) => line.length > 120)).toEqual([]);
  expect(platform.errText()).toContain("--wide");
});

test.each([
  ["", true],
  ["cart:", false],
])(
  "namespace show gives a token with the prefix %j its usage: %j, and is not refused",
  async (prefix, isShown) => {
    const token = addToken(world.access, [
      { allow: ["read", "list"], namespace: "default", prefix },
    ]);
    Object.assign(platform, { environment: { GYRE_TOKEN: token } });
    expect(await platform.run("namespace", "show", "default")).toBe(0);
    expect(/^KEYS +10$/m.test(platform.outText())).toBe(isShown);
    expect(world.audits).toEqual([]);
  },
);

test("top redraws a terminal until it is stopped", async () => {
  platform.stdoutIsTerminal = true;
  const server = serverOf(world);
  let requests = 0;
  platform.servers.set(ORIGIN, (request) => {
    if (request.target.endsWith("/top") && ++requests === 3)
      for (const stop of platform.stopListeners) stop("SIGINT");
    return server(request);
  });
  expect(await platform.run("top")).toBe(0);
  expect(platform.outText().split("\u001b[2J")).toHaveLength(3);
});

test("namespace set takes sizes with units, and list shows usage and limits", async () => {
  world.usedBytes = 2048;
  const limits = [
    "--bytes-max",
    "1.5GiB",
    "--requests-per-second-per-node",
    "50",
    "--protected",
    "true",
  ];
  expect(await platform.run("namespace", "set", "default", ...limits)).toBe(0);
  expect(world.settings.get(1)).toMatchObject({ bytesMax: 1.5 * 2 ** 30, auditWrites: false });
  await platform.run("namespace", "list");
  expect(platform.outText()).toMatch(
    /^default +10 +2\.0 KiB +0% of 1\.5 GiB +0 +0 +plain .* 50\/s per node, protected /m,
  );
  await platform.run("namespace", "set", "default", "--bytes-max", "none");
  expect(world.settings.get(1)?.bytesMax).toBe(null);
});

test.each(["1GB", "-1", "", "GiB"])("--bytes-max refuses %j", async (size) => {
  expect(await platform.run("namespace", "set", "default", `--bytes-max=${size}`)).toBe(2);
  expect(platform.errText()).toContain("--bytes-max");
});
