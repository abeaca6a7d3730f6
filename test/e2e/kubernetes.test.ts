/** Runs the pods of deploy/kubernetes.yaml as local processes, with local ports in place of pod names. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { type Pod, planPods } from "../deploy/kubernetes-pods.ts";
import { gyreCommand } from "./dev-cluster.ts";
import { freePorts } from "./ports.ts";
import { ask } from "./requests.ts";
import { admitNewcomer } from "./ring-orders.ts";
import { ServeNode } from "./serve-node.ts";

setDefaultTimeout(300_000);

const BIN = resolve(import.meta.dirname, "../../node_modules/.bin");
/** Returns what the command has printed. */
function gyre(...words: string[]): string {
  const [program, ...prefix] = gyreCommand("node");
  const { status, stdout, stderr } = spawnSync(program, [...prefix, ...words], {
    encoding: "utf8",
  });
  expect({ status, stderr: status === 0 ? "" : stderr }).toEqual({ status: 0, stderr: "" });
  return stdout;
}

const PORTS = ["7070", "7071", "7072"];

test("the pods form one cluster, and the first restarts with FIRST_JOIN set", async () => {
  const directory = mkdtempSync(join(tmpdir(), "gyre-kubernetes-"));
  const secret = join(directory, "cluster-secret");
  writeFileSync(secret, `${"ab".repeat(32)}\n`);
  const pods = planPods();
  // Includes ports for the pod that is added later.
  const free = await freePorts((pods.length + 1) * PORTS.length);
  /** Maps an address such as `gyre-1.gyre-nodes:7071` to a local one. `0.0.0.0` is the pod itself. */
  const here = (value: string, self: string): string =>
    value.replaceAll(/([\w.-]+):(707\d)/g, (_, host: string, port: string) => {
      const name = host === "0.0.0.0" ? self : host.split(".")[0];
      const pod = Number(name?.split("-")[1]);
      return `127.0.0.1:${free[pod * PORTS.length + PORTS.indexOf(port)]}`;
    });
  const start = ({ name, container, environment }: Pod, more: Record<string, string>) => {
    const given = Object.entries({ ...environment, ...more });
    return new ServeNode(
      name,
      `http://${here("0.0.0.0:7070", name)}`,
      [...container.command, ...container.args],
      [],
      {
        ...Object.fromEntries(given.map(([key, value]) => [key, here(value, name)])),
        PATH: `${BIN}:${process.env["PATH"]}`,
        GYRE_DATA: join(directory, name),
        GYRE_CLUSTER_SECRET_FILE: secret,
        GYRE_UNTIL_STDIN_CLOSES: "true",
      },
    );
  };
  const nodes: ServeNode[] = [];
  try {
    for (const pod of pods) {
      const node = start(pod, {});
      nodes.push(node);
      await node.ready(60_000);
    }
    const [first, second] = nodes;
    const [pod] = pods;
    if (first === undefined || second === undefined || pod === undefined)
      throw new Error("No pods");
    const key = "/v1/kv/default/key?consistency=all";
    expect((await ask(`${first.url}${key}`, { method: "PUT", body: "value" })).status).toBe(204);
    expect(await first.stop()).toBe(0);
    const again = start(pod, { FIRST_JOIN: "http://gyre-1.gyre-nodes:7071" });
    nodes.push(again);
    await again.ready(60_000);
    expect((await ask(`${again.url}/v1/kv/default/key`)).body.toString()).toBe("value");
    // `replicas: 4`, and back by the steps of deploy/README.md.
    const [, , , fourth] = planPods(pods.length + 1);
    if (fourth === undefined) throw new Error("No fourth pod");
    const more = start(fourth, {});
    nodes.push(more);
    await admitNewcomer(again.url);
    await more.ready(120_000);
    gyre("cluster", "ring", "--wait", "--url", again.url);
    expect(gyre("cluster", "ring", "--url", again.url)).toMatch(/(?: stays +768\n.*){4}/);
    gyre("cluster", "leave", more.url, "--yes", "--wait", "--url", again.url);
    expect(await more.ended).toBe(0);
    expect((await ask(`${again.url}/v1/kv/default/key`)).body.toString()).toBe("value");
  } finally {
    for (const node of nodes) node.signal("SIGKILL");
    await Promise.all(nodes.map((node) => node.ended));
    rmSync(directory, { recursive: true, force: true });
  }
});
