/** A wrong base URL never yields "no such key", and is never written to. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

const CALLS = [
  ["get", "k"],
  ["put", "k", "v"],
  ["delete", "k"],
  ["list"],
  ["status"],
  ["explain", "k"],
  ["namespace", "list"],
];

describe.each(CALLS)("gyre %s", (...argv) => {
  test("with /v1 in --url says what to type", async () => {
    expect(await platform.run(...argv, "--url", `${ORIGIN}/v1`)).toBe(2);
    expect(platform.errText()).toContain(`--url ${ORIGIN} (`);
  });

  test.each(["kv", "transaction"])(
    "with the address of the route %s sends nothing",
    async (route) => {
      platform.environment["GYRE_URL"] = `${ORIGIN}/v1/${route}/default`;
      expect(await platform.run(...argv)).toBe(2);
      expect(platform.errText()).toContain(`--url ${ORIGIN}\n`);
      expect(world.store.puts).toEqual([]);
    },
  );

  test("at another program reports its address and status", async () => {
    const page = () => Promise.resolve(new Response("<h1>Not Found</h1>", { status: 404 }));
    platform.servers.set("http://127.0.0.1:8080", page);
    expect(await platform.run(...argv, "--url", "http://127.0.0.1:8080")).toBe(2);
    expect(platform.errText()).toMatch(/127\.0\.0\.1:8080 .*404/);
  });
});

test("a server behind a path keeps it", async () => {
  platform.servers.set("http://proxy", ({ target, ...request }) =>
    serverOf(world)({ ...request, target: target.replace(/^\/store/, "") }),
  );
  expect(await platform.run("put", "k", "v", "--url", "http://proxy/store")).toBe(0);
  expect(await platform.run("get", "k", "--url", "http://proxy/store/v1")).toBe(2);
  expect(platform.errText()).toContain("as --url http://proxy/store (");
});

test("an https address of this machine that does not respond gets the plain one suggested", async () => {
  platform.servers.clear();
  expect(await platform.run("get", "k", "--url", "https://127.0.0.1:7101")).toBe(3);
  expect(platform.errText()).toContain("--url http://127.0.0.1:7101");
});

test("plain http is never suggested for another machine, because it would expose the token", async () => {
  expect(await platform.run("get", "k", "--url", "https://certs.example")).toBe(3);
  expect(platform.errText()).not.toMatch(/http:\/\/|certificate/);
});

test.each([
  "self-signed certificate",
  "unable to get local issuer certificate",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
  "invalid peer certificate: UnknownIssuer",
])("the error '%s' names the way to trust a CA, and not plain http", async (reason) => {
  const url = "https://127.0.0.1:7101";
  platform.servers.set(url, () =>
    Promise.reject(new TypeError("fetch failed", { cause: new Error(reason) })),
  );
  expect(await platform.run("get", "k", "--url", url)).toBe(3);
  expect(platform.errText()).toContain("--ca-file");
  expect(platform.errText()).not.toContain("http://");
});
