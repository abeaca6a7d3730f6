/** What Cloudflare's protocols need of real nodes. test/campaigns/conformance runs the real clients. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const API = "/client/v4/accounts/any/storage/kv/namespaces";
const SETUP = { regions: ["eu"], flags: ["--partitions", "64", "--request-timeout-ms", "30000"] };
const today = gyreCommand(E2E_RUNTIME);
const single = new ServeCluster({ ...SETUP, nodes: 1 });

beforeAll(() => single.start(), 300_000);
afterAll(() => single.close());

const gyre = (...args: string[]) => promisify(execFile)(today[0], [...today.slice(1), ...args]);
const send = (method: string, url: string, json: unknown) =>
  fetch(url, { method, body: JSON.stringify(json) });

async function namespacesAt(url: string) {
  const response = await fetch(`${url}${API}?order=title`);
  return ((await response.json()) as { result: { id: string; title: string }[] }).result;
}

// It comes first, because a restore needs an empty cluster.
test("one of three racing titles wins, and a title survives a restore", async () => {
  const pair = new ServeCluster({ ...SETUP, nodes: 2 });
  try {
    await pair.start();
    const { url } = pair.node(1);
    const racing = await Promise.all([1, 2, 3].map(() => send("POST", url + API, { title: "A" })));
    expect(racing.map(({ status }) => status).sort()).toEqual([200, 400, 400]);
    const id = (await namespacesAt(url))[0]?.id;
    await send("PUT", `${url}${API}/${id}`, { title: "Café / 2" });
    await send("PUT", `${url}${API}/${id}/values/k`, 7);
    expect(await (await fetch(`${pair.node(0).url}/v1/kv/${id}/k`)).text()).toBe("7");

    const backup = join(pair.directory, "backup");
    await gyre("backup", "--cluster", backup, "--url", pair.node(0).url);
    await gyre("restore", backup, "--url", single.node(0).url);
    expect(await namespacesAt(single.node(0).url)).toMatchObject([
      { id, title: "Café / 2" },
      { id: "default" },
    ]);
  } finally {
    await pair.close();
  }
});

test("atomic keys can be written, and counters only read and deleted", async () => {
  const { url } = single.node(0);
  await send("PUT", `${url}/v1/namespaces/exact`, { kind: "atomic" });
  await send("PUT", `${url}/v1/namespaces/hits`, { kind: "counters", windowSeconds: 31_622_400 });
  await fetch(`${url}/v1/kv/hits/k?add=5`, { method: "POST" });
  const put = async (id: string, value: string) =>
    (await send("PUT", `${url}${API}/${id}/bulk`, [{ key: "k", value }])).status;
  expect(await put("exact", "5")).toBe(200);
  expect(await put("exact", "5".repeat(65_537))).toBe(413);
  expect(await put("hits", "6")).toBe(400);
  for (const id of ["exact", "hits"]) {
    const headers = { "gyre-binding": id };
    const get = () => fetch(`${url}/k?cache_ttl=60`, { headers });
    expect(await (await get()).text()).toBe("5");
    expect(await (await fetch(url, { headers })).json()).toMatchObject({ keys: [{ name: "k" }] });
    await send("POST", `${url}${API}/${id}/bulk/delete`, ["k"]);
    expect((await get()).status).toBe(404);
  }
});

test.skipIf(E2E_RUNTIME === "bun")("a binding's error is in the status line", async () => {
  const headers = { "gyre-binding": "missing" };
  const response = await fetch(`${single.node(0).url}/k`, { headers });
  expect(response.statusText).toContain('"missing"');
});
