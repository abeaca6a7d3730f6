/** Cluster backups of counters, against whole nodes in this process. */
import { afterAll, expect, test } from "bun:test";
import { createFakePlatform, type FakeServer } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";

const cluster = await LiveCluster.start(7100, ["eu"]);
afterAll(() => cluster.stop());
const WINDOW = ["--window-seconds", "31622400"];
const RECORDS = "/v1/cluster/backup/records";
const platform = createFakePlatform();
/** The last request that loaded records. */
let load: Parameters<FakeServer>[0] | undefined;
platform.servers.set(cluster.url, (request) => {
  if (request.method !== "GET" && request.target.startsWith(RECORDS)) load = request;
  return cluster.server(request);
});
platform.environment["GYRE_URL"] = cluster.url;

async function text(method: string, target: string): Promise<string | number> {
  const response = await cluster.fetch(`/v1/kv/${target}`, { method });
  return response.status === 200 ? await response.text() : response.status;
}

function loadAgain(change: (text: string) => string = (same) => same, target = load?.target) {
  if (load === undefined || target === undefined) throw new Error("nothing was loaded");
  const body = new TextEncoder().encode(change(new TextDecoder().decode(load.body)));
  const headers = new Headers(load.headers);
  headers.delete("content-length");
  return cluster.fetch(target, { method: load.method, headers, body });
}

await platform.run("namespace", "create", "hits", "--kind", "counters", ...WINDOW);
for (const query of ["a?add=5", "a?add=-7", "gone?add=1", "zero?add=0"])
  await text("POST", `hits/${query}`);
await text("DELETE", "hits/gone");
await platform.run("backup", "--cluster", "b");

test("a backup has the kind of each namespace that is not plain", () => {
  const manifest = JSON.parse(new TextDecoder().decode(platform.stored.get("b/cluster.json")));
  expect(manifest.namespaces[0].namespace).not.toHaveProperty("kind");
  expect(manifest.namespaces[1]).toMatchObject({ namespace: { kind: "counters" }, keys: 2 });
});

test("a restore into a namespace of another kind is refused", async () => {
  for (const [from, into] of [
    ["hits", "default"],
    ["default", "hits"],
  ] as const) {
    expect(await platform.run("restore", "b", "--namespace", from, "--into", into)).toBe(1);
    expect(platform.errText()).toContain(`The namespace ${into} of this cluster is`);
  }
});

test("a restore sets the totals, and can be repeated", async () => {
  const restore = () => platform.run("restore", "b", "--namespace", "hits", "--into", "copy");
  const totals = () => Promise.all(["a", "gone", "zero"].map((key) => text("GET", `copy/${key}`)));
  expect(await restore()).toBe(0);
  expect(await totals()).toEqual(["-2", 404, "0"]);
  await text("POST", "copy/a?add=10");
  // Neither the same restore nor another one counts the total twice, or drops the add.
  expect((await loadAgain()).status).toBe(200);
  expect(await totals()).toEqual(["8", 404, "0"]);
  const another = load?.target.replace(/=[0-9a-f]{32}/, `=${"e".repeat(32)}`);
  expect((await loadAgain(undefined, another)).status).toBe(200);
  expect(await totals()).toEqual(["8", 404, "0"]);
  expect((await loadAgain((body) => body.replaceAll(/,"expires":\d+/g, ""))).status).toBe(400);
  expect(await totals()).toEqual(["8", 404, "0"]);
});
