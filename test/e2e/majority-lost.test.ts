/** Two disks of three are lost at once: the runbook's steps in "Half of the voters, or more". */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { ask, jsonOf, parallel, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const ALL = [0, 1, 2];
const LOST = [1, 2];
const KEYS = Array.from({ length: 40 }, (_, index) => `key-${index}`);

const cluster = new ServeCluster({ nodes: 3, regions: ["eu"] });
beforeAll(() => cluster.start());
afterAll(() => cluster.close());

async function gyre(...args: readonly string[]): Promise<string> {
  const [command, ...prefix] = gyreCommand("node");
  return (await promisify(execFile)(command, [...prefix, ...args])).stdout;
}

async function backUp(index: number): Promise<string> {
  const response = await ask(`${cluster.node(index).url}/v1/backups`, { method: "POST" });
  return jsonOf<{ path: string }>(response).path;
}

async function putAll(value: string): Promise<void> {
  await parallel(KEYS, 8, async (key) => {
    const url = `${cluster.node(0).url}/v1/kv/default/${key}?consistency=all`;
    expect((await ask(url, { method: "PUT", body: `${value} of ${key}` })).status).toBe(204);
  });
}

test("restoring the whole cluster, the surviving node from a new backup, loses nothing", async () => {
  await putAll("first");
  const backups = await Promise.all(ALL.map(backUp));
  await putAll("second");
  for (const index of LOST) cluster.node(index).signal("SIGKILL");
  backups[0] = await backUp(0);
  await cluster.node(0).stop();
  await Promise.all(cluster.nodes.map((node) => node.ended));
  for (const index of ALL) {
    const data = cluster.dataOf(index);
    renameSync(data, `${data}-old`);
    const backup = join(`${data}-old`, (backups[index] ?? "").slice(data.length));
    await gyre("restore", backup, "--data", data, "--whole-cluster");
  }
  await Promise.all(ALL.map((index) => cluster.restart(index)));
  await cluster.untilAllUp();
  for (const node of cluster.nodes) {
    await until("all restored rows to be decided", async () => {
      const view = jsonOf<{ reaping: { restoredRows: number } }>(
        await ask(`${node.url}/v1/cluster`),
      );
      return view.reaping.restoredRows === 0 ? true : undefined;
    });
    await until("the rebuild to end", () =>
      node.output.includes("doubt-ended") ? true : undefined,
    );
    expect(node.output).not.toContain("superseded-by-another-process");
  }
  for (const node of cluster.nodes) {
    await parallel(KEYS, 8, async (key) => {
      const response = await ask(`${node.url}/v1/kv/default/${key}?consistency=all`);
      expect(response.body.toString()).toBe(`second of ${key}`);
    });
  }
});
