/** Runs the pods of deploy/kubernetes.yaml as local processes, with local ports in place of pod names. */
import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { LocalPods } from "../support/harness/local-pods.ts";
import { ask } from "../support/harness/requests.ts";
import { admitNewcomer } from "../support/harness/ring-orders.ts";
import type { ServeNode } from "../support/harness/serve-node.ts";
import { type Pod, planPods } from "../unit/deploy/kubernetes-pods.ts";
import { expectRejoin } from "./support/rejoin.ts";

/** Returns what the command has printed. */
function gyre(...words: string[]): string {
  const [program, ...prefix] = gyreCommand("node");
  const { status, stdout, stderr } = spawnSync(program, [...prefix, ...words], {
    encoding: "utf8",
  });
  expect({ status, stderr: status === 0 ? "" : stderr }).toEqual({ status: 0, stderr: "" });
  return stdout;
}

test("the pods form one cluster, which grows, shrinks, and takes back a first pod that has lost its volume", async () => {
  const directory = mkdtempSync(join(tmpdir(), "gyre-kubernetes-"));
  const secret = join(directory, "cluster-secret");
  writeFileSync(secret, `${"ab".repeat(32)}\n`);
  const pods = planPods();
  // Includes ports for the pod that is added later.
  const local = await LocalPods.create(pods.length + 1, directory);
  const start = (pod: Pod) =>
    local.start(pod, { GYRE_CLUSTER_SECRET_FILE: secret, GYRE_PARTITIONS: "64" });
  const nodes: ServeNode[] = [];
  try {
    nodes.push(...pods.map(start));
    for (const node of nodes) await node.ready(60_000);
    const [first, second] = nodes;
    const [pod] = pods;
    if (first === undefined || second === undefined || pod === undefined)
      throw new Error("No pods");
    const key = "/v1/kv/default/key?consistency=all";
    expect((await ask(`${first.url}${key}`, { method: "PUT", body: "value" })).status).toBe(204);
    // `replicas: 4`, and back by the steps of deploy/README.md.
    const [, , , fourth] = planPods(pods.length + 1);
    if (fourth === undefined) throw new Error("No fourth pod");
    const more = start(fourth);
    nodes.push(more);
    await admitNewcomer(first.url);
    await more.ready(120_000);
    gyre("cluster", "ring", "--wait", "--url", first.url);
    expect(gyre("cluster", "ring", "--url", first.url)).toMatch(/(?: stays +48\n.*){4}/);
    gyre("cluster", "leave", more.url, "--yes", "--wait", "--url", first.url);
    expect(await more.ended).toBe(0);
    expect((await ask(`${first.url}/v1/kv/default/key`)).body.toString()).toBe("value");

    const create = ["token", "create", "operator", "--allow", "admin", "--url", first.url];
    const token = gyre(...create, "--cluster-secret-file", secret).trim();
    first.signal("SIGKILL");
    await first.ended;
    rmSync(join(directory, pod.name), { recursive: true });
    const again = start(pod);
    nodes.push(again);
    await expectRejoin(again, token, 3, "key", "value");
  } finally {
    for (const node of nodes) node.signal("SIGKILL");
    await Promise.all(nodes.map((node) => node.ended));
    rmSync(directory, { recursive: true, force: true });
  }
});
