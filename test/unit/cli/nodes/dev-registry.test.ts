/** A command without `--url` fails, and names the `gyre dev` that is running. */
import { beforeEach, expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { createFakePlatform, type FakePlatform } from "../../../support/cli-platform.ts";

const URL_1 = "http://127.0.0.1:9301";
const URL_2 = "http://127.0.0.1:9302";
const REGISTRY = "/people/ann/.local/state/gyre/dev/";

let platform: FakePlatform;
let requests: string[];

const records = () => [...platform.stored.keys()].filter((path) => path.startsWith(REGISTRY));

beforeEach(() => {
  platform = createFakePlatform();
  requests = [];
  platform.environment["HOME"] = "/people/ann";
  Object.assign(platform, {
    spawnGyre: async () => {
      const { promise: exited, resolve } = Promise.withResolvers<{ code: number; signal: null }>();
      return { pid: 1, exited, signal: () => resolve({ code: 0, signal: null }) };
    },
  });
  Object.assign(platform.sources, {
    inspect: async (path: string) => ({ kind: "folder", realPath: `/app/${path}` }),
    listFolder: async () => records().map((path) => ({ name: path.slice(REGISTRY.length) })),
  });
});

/** Starts two nodes, and resolves with the function that stops them. */
async function startDev(port = 9301, data = "data"): Promise<() => Promise<number>> {
  for (const number of [1, 2]) {
    const self = `${data}-${number}`;
    platform.stored.set(
      `/app/${data}/${number}/identity.json`,
      utf8Encode(JSON.stringify({ self })),
    );
    platform.servers.set(`http://127.0.0.1:${port + number - 1}`, async (request) => {
      requests.push(`${request.method} ${request.target} ${request.headers.get("authorization")}`);
      const nodes = [{ state: "up" }, { state: "up" }];
      return Response.json({ self, layout: { formed: true }, nodes });
    });
  }
  const { promise: ready, resolve } = Promise.withResolvers<void>();
  const { write } = platform.stdout;
  Object.assign(platform.stdout, {
    write: async (text: string) => (text === "cluster ready\n" ? resolve() : await write(text)),
  });
  const ended = platform.run("dev", "--nodes", "2", "--port", String(port), "--data", data);
  await ready;
  requests = [];
  return () => {
    for (const listener of platform.stopListeners) listener("SIGINT");
    return ended;
  };
}

/** The addresses that the failed command suggests. */
async function suggested(...command: string[]): Promise<string[]> {
  const before = platform.errText().length;
  expect(await platform.run(...command)).not.toBe(0);
  return (
    platform
      .errText()
      .slice(before)
      .match(/(?<=add --url )\S+/g) ?? []
  );
}

test.each([
  "status",
  "get k",
  "put k v",
  "add k 1",
  "take k",
  "delete k",
  "delete --all --yes",
  "list",
  "explain k",
  "watch",
  "export",
  "import items.ndjson",
  "backup",
  "bench",
  "namespace list",
  "token list",
  "cluster ring",
  "cluster plan",
])("`gyre %s` fails, names the running `gyre dev`, and sends it no token", async (command) => {
  await startDev();
  platform.stored.set("items.ndjson", utf8Encode('{"key":"k","value":"v"}\n'));
  platform.environment["GYRE_TOKEN"] = "secret";
  expect(await suggested(...command.split(" "))).toEqual([URL_1]);
  expect(new Set(requests)).toEqual(new Set(["GET /v1/cluster null"]));
});

test("there is no hint before `gyre dev` starts, for another address, or after it stops", async () => {
  expect(await suggested("status")).toEqual([]);
  const stop = await startDev();
  expect(await suggested("status", "--url", "http://127.0.0.1:9")).toEqual([]);
  expect(await stop()).toBe(0);
  expect(records()).toEqual([]);
  expect(await suggested("status")).toEqual([]);
});

test("the hint skips a node that is gone, and a port that another cluster has taken", async () => {
  await startDev();
  platform.servers.delete(URL_1);
  expect(await suggested("status")).toEqual([URL_2]);
  platform.servers.set(URL_2, async () => Response.json({ self: "other" }));
  expect(await suggested("status")).toEqual([]);
});

test("each running cluster is named, also one that requires a token", async () => {
  await startDev();
  await startDev(9401, "second");
  platform.servers.set(URL_1, async () => Response.json({ code: "unauthorized" }, { status: 401 }));
  expect(await suggested("status")).toEqual([URL_1, "http://127.0.0.1:9401"]);
  expect(platform.errText()).toContain("/app/second");
});
