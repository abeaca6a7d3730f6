/** Real processes on Node and Bun, all started with the same options. */
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gyreCommand, type Runtime } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, type ClusterView, jsonOf, until } from "../support/harness/requests.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const directory = mkdtempSync(join(tmpdir(), "gyre-e2e-"));
const secretFile = join(directory, "cluster-secret");
writeFileSync(secretFile, `${randomBytes(32).toString("hex")}\n`, { mode: 0o600 });
const ports = await freePorts(4);
// The nodes advertise 127.0.0.1.
const founders = ports.slice(2).map((port) => `http://localhost:${port}`);
const nodes: ServeNode[] = [];

afterAll(async () => {
  for (const node of nodes) node.signal("SIGKILL");
  await Promise.all(nodes.map((node) => node.ended));
  rmSync(directory, { recursive: true, force: true });
});

function start(index: number, runtime: Runtime): ServeNode {
  const listen = `127.0.0.1:${ports[index]}`;
  const args = [
    ...["--data", join(directory, String(index)), "--cluster-secret-file", secretFile],
    ...["--listen", listen, "--peer-listen", `127.0.0.1:${ports[2 + index]}`],
    ...["--founders", founders.join(), "--partitions", "16"],
  ];
  const node = new ServeNode(runtime, `http://${listen}`, gyreCommand(runtime), args);
  nodes.push(node);
  return node;
}

test("the first founder says for whom it waits, and creates the cluster when that one starts", async () => {
  const first = start(0, "node");
  await until("the wait", () => (first.output.includes("waiting-for-founders") ? true : undefined));
  const [program, ...words] = gyreCommand("bun");
  const doctor = spawnSync(program, [...words, "doctor", "--url", first.url], { encoding: "utf8" });
  expect(doctor.stdout).toContain(`waiting for founders: ${founders[1]} cannot be reached (`);
  expect([doctor.status, doctor.stdout.includes("ECONNREFUSED")]).toEqual([1, true]);

  const second = start(1, "bun");
  await Promise.all([first.ready(60_000), second.ready(60_000)]);
  expect(jsonOf<ClusterView>(await ask(`${second.url}/v1/cluster`)).nodes).toHaveLength(2);
  const put = { method: "PUT", body: "value" };
  expect((await ask(`${second.url}/v1/kv/default/key?consistency=all`, put)).status).toBe(204);
  expect(nodes.map(({ output }) => output.includes("cluster-created"))).toEqual([true, false]);
});
