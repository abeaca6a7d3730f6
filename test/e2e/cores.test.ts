/** What only real processes show of `gyre serve --cores`. test/unit/machine/supervisor/ has the supervisor's decisions. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createClient } from "../../src/client/client.ts";
import { gyreCommand, isAlive } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";
import { expectRangeCalls } from "./support/range-calls.ts";

const directory = mkdtempSync(join(tmpdir(), "gyre-cores-"));
const started: ServeNode[] = [];
afterAll(async () => {
  await Promise.all(started.map((node) => node.stop()));
  rmSync(directory, { recursive: true, force: true });
});

/** The pids of a member's processes that have listened, in order. */
function pidsOf(machine: ServeNode, index: number): number[] {
  const lines = machine.output.split("\n").slice(0, -1);
  return lines
    .map((line) => JSON.parse(line) as { event: string; memberIndex?: number; pid: number })
    .filter(({ event, memberIndex }) => event === "node-listening" && memberIndex === index)
    .map(({ pid }) => pid);
}

test("a machine of two members serves as one node, restarts a member, and dies with its supervisor", async () => {
  const [port = 0, peerPort = 0, healthPort = 0] = await freePorts(3, [0, 100, 200]);
  const secret = join(directory, "secret");
  writeFileSync(secret, `${"ab".repeat(32)}\n`);
  // Too long for the sockets in it.
  const dataOf = (name: string): string => join(directory, "long".repeat(25), name);
  const serve = (name: string): ServeNode => {
    const node = new ServeNode(name, `http://127.0.0.1:${port}`, gyreCommand(E2E_RUNTIME), [
      ...["--cores", "2", "--partitions", "16", "--data", dataOf(name)],
      ...["--listen", `127.0.0.1:${port}`, "--peer-listen", `127.0.0.1:${peerPort}`],
      ...["--health-listen", `127.0.0.1:${healthPort}`, "--cluster-secret-file", secret],
    ]);
    started.push(node);
    return node;
  };
  const keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
  const urlOf = (key: string, step = 0) => `http://127.0.0.1:${port + step}/v1/kv/default/${key}`;
  const machine = serve("one");
  await machine.ready(60_000);
  for (const key of keys) {
    expect((await fetch(urlOf(key), { method: "PUT", body: key })).ok).toBe(true);
  }

  for (const [name, message] of [
    ["one", "another process is using it"],
    ["other", `Cannot listen for clients on 127.0.0.1:${port}`],
  ] as const) {
    const second = serve(name);
    expect([await second.ended, second.output]).toEqual([1, expect.stringContaining(message)]);
  }

  const metricsAt = async (at: number) => (await fetch(`http://127.0.0.1:${at}/metrics`)).text();
  const puts = `\ngyre_http_requests_total{operation="put",status="2xx"} ${keys.length}\n`;
  expect(await metricsAt(port)).toContain(puts);

  // On Node these take the HTTP fast path. Each member is the home of some of the keys.
  for (const key of keys) {
    const put = { method: "PUT", body: "stray", headers: { "gyre-cluster": "f".repeat(32) } };
    const refused = await fetch(urlOf(key), put);
    expect([refused.status, await refused.json()]).toMatchObject([503, { code: "other_cluster" }]);
    const id = refused.headers.get("gyre-cluster") ?? "";
    const got = await fetch(urlOf(key), { headers: { "gyre-cluster": id } });
    expect([await got.text(), got.headers.get("gyre-cluster")]).toEqual([key, id]);
  }

  // The restart must not depend on it.
  writeFileSync(secret, "");
  process.kill(await until("member 1", () => pidsOf(machine, 1)[0]), "SIGKILL");
  const pids = [await until("its restart", () => pidsOf(machine, 1)[1]), ...pidsOf(machine, 0)];
  for (const key of keys) {
    const value = await until(`${key} at the restarted member's own port`, async () => {
      const response = await fetch(urlOf(key, 200));
      const text = await response.text();
      return response.status === 503 ? undefined : text;
    });
    expect(value).toBe(key);
  }

  await until(
    "readiness",
    async () => (await fetch(`http://127.0.0.1:${healthPort}/readyz`)).ok || undefined,
  );
  const metrics = await metricsAt(healthPort);
  expect(metrics).toContain(puts);
  expect(metrics).toContain('\ngyre_stripe_restarts_total{stripe="1"} 1\n');
  const backup = await fetch(`http://127.0.0.1:${port}/v1/backups`, { method: "POST" });
  expect(await backup.json()).toMatchObject({ members: [{ stripe: 0 }, { stripe: 1 }] });

  machine.signal("SIGKILL");
  await until("the members to end", () => !pids.some(isAlive) || undefined);
});

test("a token for a prefix counts, lists and deletes its keys on both members, and no others", async () => {
  const flags = ["--durability", "process"];
  const cluster = new ServeCluster({ nodes: 1, regions: ["eu"], cores: 2, flags });
  try {
    await cluster.start();
    const endpoints = cluster.node(0).url;
    const admin = createClient({ endpoints, token: await cluster.createAdminToken() });
    await admin.put("other/key", "kept");
    const { token } = await admin.createToken({
      grants: [{ allow: ["read", "list", "write"], namespace: "default", prefix: "own/" }],
    });
    const own = createClient({ endpoints, token });
    await expectRangeCalls(own, "own/");
    for (const prefix of ["", "other/"]) {
      const refused = { status: 403 };
      await expect(own.count({ prefix })).rejects.toMatchObject(refused);
      await expect(own.listPage({ prefix, values: true })).rejects.toMatchObject(refused);
      await expect(own.deleteAll({ prefix, all: true })).rejects.toMatchObject(refused);
    }
    expect(await admin.getText("other/key")).toBe("kept");
  } finally {
    await cluster.close();
  }
});
