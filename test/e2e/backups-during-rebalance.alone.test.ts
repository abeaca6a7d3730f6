/** Restores backups taken before and during a rebalance, as a whole cluster and as a single node. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { execFile } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { checkRows } from "../campaigns/chaos/checkers/convergence.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { untilOwnersAgree } from "../support/harness/owners-agree.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { ResizeLoad } from "../support/harness/resize-load.ts";
import {
  changeOf,
  idOf,
  orderRing,
  ownersAt,
  setCopyRate,
  untilSettled,
} from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

setDefaultTimeout(600_000);

const KEYS = 2_000;
const READY_MS = 120_000;
const cluster = new ServeCluster({
  ...{
    nodes: 4,
    founders: 3,
    regions: ["eu"],
    // Slow enough that the joining node is still copying when the backups finish.
    flags: ["--partitions", "64", "--copy-bytes-per-second", "64KiB"],
    // Keep backups outside the data directories, because one of those gets deleted.
    environment: { GYRE_BACKUPS: "{data}-backups" },
  },
});
const drills: ServeNode[] = [];
/** Backup paths, by node index. */
let before: readonly string[] = [];
let during: readonly string[] = [];

afterAll(async () => {
  await Promise.all(drills.map((node) => node.stop()));
  await cluster.close();
});

async function restore(backup: string, name: string, ...flags: readonly string[]): Promise<string> {
  const data = join(cluster.directory, name);
  const [command, ...prefix] = gyreCommand("node");
  await promisify(execFile)(command, [...prefix, "restore", backup, "--data", data, ...flags]);
  return data;
}

function start(data: string, clientPort: number, peerPort: number, others: string): ServeNode {
  const url = `127.0.0.1:${clientPort}`;
  const args = [
    ...["--data", data, "--listen", url, "--peer-listen", `127.0.0.1:${peerPort}`],
    ...["--region", "eu", "--cluster-secret-file", cluster.secretFile, "--log-format", "json"],
    ...(others === "" ? [] : ["--join", others]),
  ];
  const node = new ServeNode(data, `http://${url}`, gyreCommand(E2E_RUNTIME), args);
  drills.push(node);
  return node;
}

async function allAreThere(urls: readonly string[]): Promise<void> {
  const reader = new ResizeLoad(urls, KEYS);
  await reader.verify();
  reader.close();
  expect(reader.lost).toEqual([]);
}

async function backUp(): Promise<readonly string[]> {
  const paths: string[] = [];
  for (const node of cluster.nodes) {
    const response = await ask(`${node.url}/v1/backups`, { method: "POST" });
    paths.push(jsonOf<{ path: string }>(response).path);
  }
  return paths;
}

/** Starts a separate cluster from one backup per node. Returns its URLs. */
async function drillOf(backups: readonly string[], name: string): Promise<readonly string[]> {
  const ports = await freePorts(2 * backups.length);
  const peers = backups.map((_, index) => `http://127.0.0.1:${ports[2 * index + 1]}`).join(",");
  const nodes: ServeNode[] = [];
  for (const [index, backup] of backups.entries()) {
    const flags = ["--whole-cluster", "--new-cluster", name];
    const data = await restore(backup, `${name}-${index}`, ...flags);
    nodes.push(start(data, ports[2 * index] ?? 0, ports[2 * index + 1] ?? 0, peers));
  }
  for (const node of nodes) await node.ready(READY_MS);
  return nodes.map((node) => node.url);
}

test("backups taken during a rebalance restore as a whole cluster and as a single node", async () => {
  await cluster.start();
  const { url } = cluster.node(0);
  const load = new ResizeLoad([url], KEYS);
  await load.fill();
  load.close();
  await untilOwnersAgree(cluster.nodes);
  before = await backUp();
  cluster.add();
  await until("the newcomer to wait", async () =>
    (await changeOf(url)).newcomers.length === 1 ? true : undefined,
  );
  await orderRing(url, { join: true });
  await until("shards to move", async () =>
    (await changeOf(url)).state === "copying" ? true : undefined,
  );
  await cluster.node(3).ready(READY_MS);
  during = await backUp();
  expect((await changeOf(url)).state).toBe("copying");
  await allAreThere(await drillOf(during, "all"));

  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const alone = await restore(during[1] ?? "", "one", "--new-cluster", "one");
  const drill = start(alone, clientPort, peerPort, "");
  await drill.ready(READY_MS);
  await allAreThere([drill.url]);
});

test("a node restored from a backup older than the rebalance ends up with its current shards", async () => {
  await Promise.all(drills.splice(0).map((node) => node.stop()));
  const { url } = cluster.node(0);
  await setCopyRate(url, 2 ** 30);
  await untilSettled(url, cluster.nodes.length);
  const ids = await Promise.all(cluster.nodes.map((node) => idOf(node.url)));

  cluster.node(1).signal("SIGKILL");
  await cluster.node(1).ended;
  rmSync(cluster.dataOf(1), { recursive: true });
  await restore(before[1] ?? "", cluster.node(1).name);
  await cluster.restart(1);
  await allAreThere(cluster.nodes.map((node) => node.url));
  await until("the restored rows to be decided, and at their owners", async () => {
    const response = await ask(`${cluster.node(1).url}/v1/cluster`);
    const { reaping, nodes } = jsonOf<{
      reaping: { restoredRows: number };
      nodes: { hints: { count: number } }[];
    }>(response);
    const isDone = reaping.restoredRows === 0 && nodes.every(({ hints }) => hints.count === 0);
    return isDone ? true : undefined;
  });
  await untilSettled(url, cluster.nodes.length);
  const ring = await ownersAt(url, ids);
  for (const node of cluster.nodes) expect(await node.stop()).toBe(0);
  expect(
    checkRows(
      ring,
      cluster.nodes.map((_, index) => cluster.dataOf(index)),
    ),
  ).toEqual([]);
});

test("a cluster restores from a mix of backups taken before and during the rebalance", async () => {
  const mixed = during.map((backup, index) => (index === 1 ? backup : (before[index] ?? backup)));
  await allAreThere(await drillOf(mixed, "mixed"));
});
