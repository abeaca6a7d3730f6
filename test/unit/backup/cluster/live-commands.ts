/** Runs commands against whole nodes in this process, and reads what those hold. */
import { expect } from "bun:test";
import {
  createFakePlatform,
  type FakePlatform,
  type FakeServer,
} from "../../../support/cli-platform.ts";
import { LIVE_SECRET, type LiveCluster } from "../../../support/live-cluster.ts";

export async function ok(
  cluster: LiveCluster,
  method: string,
  target: string,
  init: RequestInit = {},
): Promise<Response> {
  const response = await cluster.fetch(target, { method, ...init });
  if (!response.ok) throw new Error(`${method} ${target}: ${await response.text()}`);
  return response;
}

/** All that a client can see of a namespace, but for the dots. */
export async function contents(cluster: LiveCluster, namespace: string): Promise<unknown> {
  const settings = (await (
    await ok(cluster, "GET", `/v1/namespaces/${namespace}`)
  ).json()) as object;
  const keys: Record<string, unknown> = {};
  for (let cursor = ""; ;) {
    const listed = await ok(cluster, "GET", `/v1/keys/${namespace}?limit=1000${cursor}`);
    const page = (await listed.json()) as { keys: { name: string }[]; cursor?: string | null };
    await Promise.all(
      page.keys.map(async ({ name }) => {
        const target = `/v1/kv/${namespace}?conflict=siblings&key=${encodeURIComponent(name)}`;
        const response = await cluster.fetch(target, { headers: { accept: "application/json" } });
        const headers = ["content-type", "last-modified", "gyre-expires", "gyre-metadata"];
        const text = Buffer.from(await response.arrayBuffer()).toString("latin1");
        const body = text.replaceAll(/"(?:dot|context)":"[^"]*"/g, "");
        keys[name] = [response.status, body, ...headers.map((one) => response.headers.get(one))];
      }),
    );
    if (!page.cursor)
      return { settings: { ...settings, id: 0, name: "", policy: "", placement: "" }, keys };
    cursor = `&cursor=${page.cursor}`;
  }
}

/** A new command line with these files, whose server is `server` or the cluster's first node. */
export function cli(
  cluster: LiveCluster,
  files: ReadonlyMap<string, Uint8Array> = new Map(),
  server: FakeServer = cluster.server,
): FakePlatform {
  const platform = createFakePlatform();
  for (const [path, bytes] of files) platform.stored.set(path, bytes.slice());
  platform.stored.set("secret", new TextEncoder().encode(LIVE_SECRET));
  platform.servers.set(cluster.url, server);
  platform.environment["GYRE_URL"] = cluster.url;
  Object.assign(platform.clock, { wallMs: () => Date.now() });
  Object.assign(platform.random, {
    bytes: (count: number) => crypto.getRandomValues(new Uint8Array(count)),
  });
  return platform;
}

export async function succeeds(platform: FakePlatform, ...argv: string[]): Promise<FakePlatform> {
  const code = await platform.run(...argv);
  expect([code, code === 0 ? "" : platform.errText()]).toEqual([0, ""]);
  return platform;
}
