/** Restore drills beside the live cluster, which must not be affected. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const ALL = [0, 1, 2];
const cluster = new ServeCluster({ nodes: 3, regions: ["eu"] });
const drills: ServeNode[] = [];
const backups: string[] = [];

beforeAll(async () => {
  await cluster.start();
  await put(cluster.node(0), "before");
  for (const node of cluster.nodes) {
    const response = await ask(`${node.url}/v1/backups`, { method: "POST" });
    backups.push(jsonOf<{ path: string }>(response).path);
  }
});
afterAll(async () => {
  await Promise.all(drills.map((node) => node.stop()));
  await cluster.close();
});

async function put(node: ServeNode, value: string): Promise<void> {
  const url = `${node.url}/v1/kv/default/key?consistency=all`;
  expect((await ask(url, { method: "PUT", body: value })).status).toBe(204);
}

async function valueAt(node: ServeNode): Promise<string> {
  return until("the value to be served", async () => {
    const response = await ask(`${node.url}/v1/kv/default/key`);
    return response.status === 200 ? response.body.toString() : undefined;
  });
}

async function restore(index: number, name: string, ...flags: readonly string[]): Promise<string> {
  const data = join(cluster.directory, `${name}-${index}`);
  const [command, ...prefix] = gyreCommand("node");
  const args = ["restore", backups[index] ?? "", "--data", data, ...flags];
  await promisify(execFile)(command, [...prefix, ...args]);
  return data;
}

function start(data: string, clientPort: number, peerPort: number, join: string): ServeNode {
  const url = `127.0.0.1:${clientPort}`;
  const args = [
    ...["--data", data, "--listen", url, "--peer-listen", `127.0.0.1:${peerPort}`],
    ...["--region", "eu", "--cluster-secret-file", cluster.secretFile, "--log-format", "json"],
    ...(join === "" ? [] : ["--join", join]),
  ];
  const node = new ServeNode(data, `http://${url}`, gyreCommand(E2E_RUNTIME), args);
  drills.push(node);
  return node;
}

test("one node's backup starts as a separate cluster and serves its data", async () => {
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const drill = start(await restore(1, "one", "--new-cluster", "one"), clientPort, peerPort, "");
  await drill.ready(120_000);
  expect(await valueAt(drill)).toBe("before");
  await put(drill, "in the drill");
  for (const node of cluster.nodes) expect(await valueAt(node)).toBe("before");
  for (const node of cluster.nodes) await put(node, "before");
});

test("all nodes' backups form a separate cluster, even with a join address of the live one", async () => {
  const ports = await freePorts(6);
  const peers = ALL.map((index) => `http://127.0.0.1:${ports[2 * index + 1]}`);
  const addresses = [...peers, cluster.peerUrlOf(0)].join(",");
  const nodes: ServeNode[] = [];
  for (const index of ALL) {
    const data = await restore(index, "all", "--whole-cluster", "--new-cluster", "all");
    nodes.push(start(data, ports[2 * index] ?? 0, ports[2 * index + 1] ?? 0, addresses));
  }
  for (const node of nodes) await node.ready(120_000);
  await cluster.untilAllUp(nodes);
  for (const node of nodes) expect(await valueAt(node)).toBe("before");
  await until("the drill to be whole", async () => {
    const url = `${nodes[0]?.url}/v1/kv/default/key?consistency=all`;
    return (await ask(url, { method: "PUT", body: "in the drill" })).status === 204 || undefined;
  });
  for (const node of cluster.nodes) expect(await valueAt(node)).toBe("before");
  for (const node of cluster.nodes) await put(node, "after");
});

// Regression: the backup displaced its node, which then acknowledged nothing, even after a restart.
test("a backup started with its original identity does not disturb the live node", async () => {
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const drill = start(await restore(2, "as-it-is"), clientPort, peerPort, cluster.peerUrlOf(0));
  await until("the drill to keep out", () =>
    drill.output.includes("node-id-in-use") ? true : undefined,
  );
  expect((await ask(`${drill.url}/readyz`)).status).toBe(503);
  for (const node of cluster.nodes) await put(node, "beside the drill");
  await drill.stop();
  await cluster.node(2).stop();
  await cluster.restart(2);
  await cluster.untilAllUp();
  for (const node of cluster.nodes) await put(node, "after the drill");
});

test("a node that a backup replaced while it was down serves again after the drill, without loss", async () => {
  await cluster.node(2).stop();
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const drill = start(await restore(2, "instead"), clientPort, peerPort, cluster.peerUrlOf(0));
  await drill.ready(120_000);
  await until("a write that the drill takes part in", async () => {
    const url = `${drill.url}/v1/kv/default/key?consistency=all`;
    return (await ask(url, { method: "PUT", body: "by the drill" })).status === 204 || undefined;
  });
  const kept = await cluster.restartFor(2, 0);
  await until("the node to keep out", () =>
    kept.output.includes("node-id-in-use") ? true : undefined,
  );
  await drill.stop();
  await kept.stop();
  await cluster.restart(2);
  await cluster.untilAllUp();
  expect(await valueAt(cluster.node(2))).toBe("by the drill");
  // Its acks count again once its co-owners have seen its new database.
  for (const node of cluster.nodes) {
    await until("a write that all three acknowledge", async () => {
      const url = `${node.url}/v1/kv/default/key?consistency=all`;
      return (await ask(url, { method: "PUT", body: "by all" })).status === 204 || undefined;
    });
  }
});

// Last, because the token closes the live cluster.
test("a drill of a cluster that has a token requires it too", async () => {
  const headers = { authorization: `Bearer ${await cluster.createAdminToken()}` };
  const backup = await ask(`${cluster.node(0).url}/v1/backups`, { method: "POST", headers });
  backups[0] = jsonOf<{ path: string }>(backup).path;
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const data = await restore(0, "closed", "--new-cluster", "closed");
  const drill = start(data, clientPort, peerPort, "");
  await drill.ready(120_000);
  const url = `${drill.url}/v1/kv/default/key`;
  expect((await ask(url)).status).toBe(401);
  await until("the value to be served", async () => {
    return (await ask(url, { headers })).status === 200 || undefined;
  });
  expect((await ask(url)).status).toBe(401);
});
