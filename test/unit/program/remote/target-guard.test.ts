import { beforeEach, describe, expect, test } from "bun:test";
import { parseClusterId } from "../../../../src/core/base/ids.ts";
import {
  createFakePlatform,
  type FakePlatform,
  type FakeServer,
  serverOf,
} from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

async function fill(target: HttpWorld): Promise<void> {
  expect((await target.call("PUT", "/v1/namespaces/shop", { body: "{}" })).status).toBe(201);
  expect((await target.call("PUT", "/v1/kv/shop/k", { body: "v" })).status).toBe(204);
}

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  await fill(world);
});

async function replaceCluster(): Promise<void> {
  world = await createHttpWorld();
  if (world.layout !== undefined)
    world.layout = { ...world.layout, clusterId: parseClusterId("d".repeat(32)) };
  await fill(world);
}

async function recreateNamespace(): Promise<void> {
  expect((await world.call("DELETE", "/v1/namespaces/shop")).status).toBe(204);
  await fill(world);
}

const current: FakeServer = (request) => serverOf(world)(request);

const released: FakeServer = async (request) => {
  const response = await current(request);
  response.headers.delete("gyre-cluster");
  return response;
};

/** As seen with a token that lacks the `metrics` right. */
function restricted(server: FakeServer): FakeServer {
  return (request) =>
    request.target === "/v1/cluster"
      ? Promise.resolve(Response.json({ code: "forbidden", detail: "no" }, { status: 403 }))
      : server(request);
}

/** Serves until the first request for `path` arrives, and makes the change before that is executed. */
function changeAt(path: string, server: FakeServer, change: () => Promise<void>): void {
  let changing: Promise<void> | undefined;
  platform.servers.set(ORIGIN, async (request) => {
    if (request.target.startsWith(path)) changing ??= change();
    await changing;
    return await server(request);
  });
}

describe.each([
  ["a current node", current],
  ["a released node", released],
  ["a current node and a restricted token", restricted(current)],
])("with %s", (_name, server) => {
  test.each(["/v1/keys/", "/v1/batch/"])(
    "an export fails if its cluster is replaced at %s",
    async (path) => {
      changeAt(path, server, replaceCluster);
      expect(await platform.run("export", "out", "-n", "shop")).toBe(1);
      expect(platform.errText()).toContain(`now belongs to the cluster ${"d".repeat(32)}`);
      expect(platform.stored.get("out")).toHaveLength(0);
      expect(platform.stored.has("out.gyre-export")).toBe(true);
    },
  );
});

test("a restricted token on a released node exports, and is still bound to its namespace", async () => {
  platform.servers.set(ORIGIN, restricted(released));
  expect(await platform.run("export", "out", "-n", "shop")).toBe(0);
  changeAt("/v1/batch/", restricted(released), recreateNamespace);
  expect(await platform.run("export", "-n", "shop")).toBe(1);
  expect(platform.errText()).toContain("shop was deleted and created again");
});

test.each([
  ["cluster", replaceCluster],
  ["namespace", recreateNamespace],
])("delete --all spares a %s that was replaced during its question", async (_name, change) => {
  platform.servers.set(ORIGIN, current);
  platform.stdinIsTerminal = true;
  platform.confirm = () => change().then(() => true);
  expect(await platform.run("delete", "--all", "-n", "shop")).toBe(1);
  expect((await world.call("GET", "/v1/kv/shop/k")).status).toBe(200);
});

test("delete --prefix does not report that there are no such keys in a successor", async () => {
  await world.call("PUT", "/v1/kv/shop/old", { body: "v" });
  changeAt("/v1/keys/", current, recreateNamespace);
  expect(
    await platform.run(
      "delete",
      "--prefix",
      "old",
      "--allow-partial-prefix",
      "--yes",
      "-n",
      "shop",
    ),
  ).toBe(1);
});

test("namespace delete spares a namespace that was created again during its question", async () => {
  platform.servers.set(ORIGIN, current);
  platform.stdinIsTerminal = true;
  platform.confirm = () => recreateNamespace().then(() => true);
  expect(await platform.run("namespace", "delete", "shop")).toBe(1);
  expect((await world.call("GET", "/v1/kv/shop/k")).status).toBe(200);
});

describe("a list", () => {
  /** Pages end early, as a node's may. The change precedes the first request with a cursor. */
  function paged(server: FakeServer, change: () => Promise<void>): string[] {
    const targets: string[] = [];
    let changing: Promise<void> | undefined;
    platform.servers.set(ORIGIN, async (request) => {
      targets.push(request.target);
      if (request.target.includes("cursor=")) changing ??= change();
      await changing;
      return await server({ ...request, target: request.target.replace("limit=1000", "limit=2") });
    });
    return targets;
  }

  beforeEach(async () => {
    for (const key of ["a", "b"]) await world.call("PUT", `/v1/kv/shop/${key}`, { body: "v" });
  });

  test.each([
    ["cluster", current, replaceCluster],
    ["cluster of released nodes", released, replaceCluster],
    ["namespace", current, recreateNamespace],
    [
      "namespace on released nodes, with a restricted token,",
      restricted(released),
      recreateNamespace,
    ],
  ])("fails if its %s is replaced between two pages", async (_name, server, change) => {
    paged(server, change);
    expect(await platform.run("list", "-n", "shop")).toBe(1);
    expect(platform.errText()).toContain("The list is incomplete");
  });

  test("prints no count if its namespace is replaced between two pages", async () => {
    paged(current, recreateNamespace);
    expect(await platform.run("list", "--count", "-n", "shop")).toBe(1);
    expect(platform.outText()).toBe("");
  });

  test("prints each key once, also with a restricted token on a released node", async () => {
    paged(restricted(released), () => Promise.resolve());
    expect(await platform.run("list", "-n", "shop")).toBe(0);
    expect(platform.outText()).toBe("a\nb\nk\n");
  });

  test.each([
    ["--prefix", "a"],
    ["--limit", "1"],
  ])("that fits one page with %s takes one request", async (flag, value) => {
    const targets = paged(current, () => Promise.resolve());
    expect(await platform.run("list", "-n", "shop", flag, value)).toBe(0);
    expect([platform.outText(), targets.length]).toEqual(["a\n", 1]);
  });
});
