/** The steps of the runbook for a member without a backup, which held the only copy of its shards. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { idOf } from "../support/harness/ring-orders.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const KEYS = Array.from({ length: 40 }, (_, index) => `key-${index}`);

const cluster = new ServeCluster({
  nodes: 2,
  regions: ["eu"],
  flags: ["--partitions", "16", "--copies", "1"],
  environment: { GYRE_BACKUPS: "{data}-backups" },
});
beforeAll(() => cluster.start());
afterAll(() => cluster.close());

async function gyre(...args: readonly string[]): Promise<string> {
  const [command, ...prefix] = gyreCommand("node");
  return (await promisify(execFile)(command, [...prefix, ...args])).stdout;
}

test("a restored cluster gives up a member without a backup, and names the shards that only it held", async () => {
  const { url } = cluster.node(0);
  const askAll = (asked = {}) =>
    Promise.all(KEYS.map((key) => ask(`${url}/v1/kv/default/${key}`, asked)));
  const statuses = async (asked = {}) => (await askAll(asked)).map(({ status }) => status);
  expect(new Set(await statuses({ method: "PUT", body: "value" }))).toEqual(new Set([204]));
  const lost = await idOf(cluster.node(1).url);
  const { path, rows } = JSON.parse(await gyre("backup", "--url", url, "--json"));
  const { holdings } = JSON.parse(readFileSync(join(path, "manifest.json"), "utf8"));
  expect(holdings).toMatchObject({ shards: 16, held: { count: 8 }, isRebalancing: false });
  for (const node of cluster.nodes) node.signal("SIGKILL");
  await Promise.all(cluster.nodes.map((node) => node.ended));

  const data = cluster.dataOf(0);
  renameSync(data, `${data}-old`);
  expect(await gyre("restore", path, "--data", data, "--whole-cluster")).toContain(
    "8 of 16 shards",
  );
  await cluster.restart(0);
  const restore = async () =>
    jsonOf<{ restore: { state: string; waitsFor: string[] } }>(await ask(`${url}/v1/cluster`))
      .restore;
  await until("the missing member to be named", async () =>
    (await restore()).waitsFor.includes(lost) ? true : undefined,
  );
  await gyre("cluster", "force", lost, "--yes", "--url", url);
  await until("the backup's keys, and the gaps", async () => {
    const found = (await statuses()).filter((status) => status === 200).length;
    return found === rows && (await restore()).state === "gaps" ? true : undefined;
  });
  expect(new Set(await statuses())).toEqual(new Set([200, 503]));
  expect(await gyre("status", "--url", url)).toContain("no backup holds 8 shards");
  expect((await ask(`${url}/metrics`)).body.toString()).toContain("gyre_restore_gaps 8");
  const examined = await gyre("doctor", "--url", url).catch(({ stdout }) => stdout);
  expect(examined).toContain("SERIOUS (restore) No restored backup held 8 shards");

  await gyre("cluster", "accept-gaps", "--yes", "--url", url);
  expect(new Set(await statuses())).toEqual(new Set([200, 404]));
  await gyre("namespace", "create", "later", "--url", url);
});
