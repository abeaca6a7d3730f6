/** Cluster backups of namespaces with a partition key, against whole nodes in this process. */
import { afterAll, expect, test } from "bun:test";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";

const cluster = await LiveCluster.start(7100, ["eu"]);
afterAll(() => cluster.stop());
const platform = createFakePlatform();
platform.servers.set(cluster.url, (request) => cluster.server(request));
platform.environment["GYRE_URL"] = cluster.url;

const RULE = { delimiter: ":", depth: 2 };
const KEYS = ["loose", "user:1:a", "user:1:b", "user:2:a"];

async function create(name: string, body: object): Promise<void> {
  const request = { method: "PUT", body: JSON.stringify(body) };
  expect((await cluster.fetch(`/v1/namespaces/${name}`, request)).status).toBe(201);
}

await create("users", { partitionKey: RULE });
for (const key of KEYS) {
  for (const name of ["users", "default"]) {
    await cluster.fetch(`/v1/kv/${name}/${key}`, { method: "PUT", body: key });
  }
}
expect(await platform.run("backup", "--cluster", "b")).toBe(0);
await cluster.fetch("/v1/namespaces/users", { method: "DELETE" });

test("verify shows the partition key", async () => {
  expect(await platform.run("verify", "b")).toBe(0);
  expect(platform.outText()).toContain('Partition key of users: delimiter ":", depth 2.');
});

test.each([
  ["users", "new", undefined, RULE],
  ["users", "none", {}, undefined],
  ["users", "other", { partitionKey: { ...RULE, depth: 1 } }, { ...RULE, depth: 1 }],
  ["default", "added", { partitionKey: RULE }, RULE],
])("%s is restored into %s, which keeps its rule if it exists", async (from, into, body, rule) => {
  if (body !== undefined) await create(into, body);
  expect(await platform.run("restore", "b", "--namespace", from, "--into", into)).toBe(0);
  const isConverted = platform.outText().includes(`Converted to the partition key of ${into}`);
  expect(isConverted).toBe(body !== undefined);
  const view = await (await cluster.fetch(`/v1/namespaces/${into}`)).json();
  expect((view as { partitionKey?: unknown }).partitionKey).toEqual(rule);
  for (const key of KEYS) {
    expect(await (await cluster.fetch(`/v1/kv/${into}/${key}`)).text()).toBe(key);
  }
});
