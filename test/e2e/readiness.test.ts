/** `/readyz` of a node that serves clients but has not joined the cluster that it was configured to join. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const cluster = new ServeCluster({ nodes: 2, regions: ["eu"] });
const others: ServeNode[] = [];
let ports: readonly number[] = [];

beforeAll(async () => {
  await cluster.start();
  ports = await freePorts(2);
});
afterAll(async () => {
  await Promise.all(others.map((node) => node.stop()));
  await cluster.close();
});

/** Always uses the same data directory and address. */
function start(flags: readonly string[], secretFile = cluster.secretFile): ServeNode {
  const url = `127.0.0.1:${ports[0]}`;
  const node = new ServeNode("tried", `http://${url}`, gyreCommand(E2E_RUNTIME), [
    ...["--data", join(cluster.directory, "tried"), "--listen", url],
    ...["--peer-listen", `127.0.0.1:${ports[1]}`, "--log-format", "json"],
    ...["--cluster-secret-file", secretFile, ...flags],
  ]);
  others.push(node);
  return node;
}

async function reasonAt(node: ServeNode): Promise<string> {
  return until("the node not to be ready", async () => {
    const response = await ask(`${node.url}/readyz`).catch(() => undefined);
    return response?.status === 503 ? jsonOf<{ detail: string }>(response).detail : undefined;
  });
}

// Regression: the node stayed a separate cluster, and acknowledged writes that the other cluster never saw.
test("a node that first ran alone and is then pointed at a cluster is not ready, and says why", async () => {
  const alone = start([]);
  await alone.ready(120_000);
  await alone.stop();
  const identity = readFileSync(join(cluster.directory, "tried", "identity.json"), "utf8");
  const { clusterId } = JSON.parse(identity) as { clusterId: string };
  const sent = start(["--join", `${cluster.peerUrlOf(0)},http://127.0.0.1:1`]);
  const otherCluster = await reasonAt(sent);
  expect(otherCluster).toContain(cluster.peerUrlOf(0));
  expect(otherCluster).toContain(clusterId);
  await sent.stop();

  const secretFile = join(cluster.directory, "other-secret");
  writeFileSync(secretFile, `${randomBytes(32).toString("hex")}\n`, { mode: 0o600 });
  const stranger = start(["--join", cluster.peerUrlOf(0)], secretFile);
  const otherSecret = await reasonAt(stranger);
  expect(otherSecret).toContain(cluster.peerUrlOf(0));
  expect(otherSecret).toContain("secret");
  await stranger.stop();

  const clientPort = start(["--join", cluster.node(0).url]);
  const peerPort = new URL(cluster.peerUrlOf(0)).port;
  expect(await reasonAt(clientPort)).toContain(peerPort);
  await clientPort.stop();

  const again = start(["--join", "http://127.0.0.1:1"]);
  await again.ready(120_000);
  await until("a warning", () => (again.output.includes("no-peer-found") ? true : undefined));
  expect((await ask(`${again.url}/readyz`)).status).toBe(200);
});

test("a member stays ready with a wrong address among good ones", async () => {
  const [own = ""] = others.slice(-1).map((node) => node.url);
  expect((await ask(`${own}/readyz`)).status).toBe(200);
  await cluster.node(1).stop();
  const node = await cluster.restart(1, [`http://127.0.0.1:${ports[1]}`]);
  await cluster.untilAllUp();
  expect((await ask(`${node.url}/readyz`)).status).toBe(200);
});
