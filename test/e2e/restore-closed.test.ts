/** A namespace that is closed for a restore, on a real listener with two cores, and the previous release's restore. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { ask, askWhenReady } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { COMMITS, PREVIOUS_RELEASE } from "../support/harness/versions.ts";

/** Enough for both members to be the home of some. */
const KEYS = Array.from({ length: 16 }, (_, index) => `key-${index}`);
const today = gyreCommand(E2E_RUNTIME);
const released = takeReleased(COMMITS[PREVIOUS_RELEASE]);
const cluster = new ServeCluster({
  nodes: 1,
  regions: ["a"],
  cores: 2,
  flags: ["--partitions", "16"],
});

const at = (path: string): string => `${cluster.node(0).url}/v1/${path}`;

async function run([command, ...entry]: typeof today, ...argv: string[]): Promise<void> {
  const env = { ...process.env, GYRE_URL: cluster.node(0).url };
  await promisify(execFile)(command, [...entry, ...argv], { cwd: cluster.directory, env });
}

async function statusesIn(namespace: string, init: Parameters<typeof ask>[1] = {}) {
  const responses = await Promise.all(KEYS.map((key) => ask(at(`kv/${namespace}/${key}`), init)));
  return [...new Set(responses.map(({ status }) => status))];
}

beforeAll(async () => {
  await cluster.start();
  await askWhenReady(at("namespaces/shop"), { method: "PUT", body: '{"kind":"atomic"}' });
  for (const key of KEYS) await askWhenReady(at(`kv/shop/${key}`), { method: "PUT", body: "7" });
  await run(today, "backup", "--cluster", "backup");
});

afterAll(async () => {
  released?.remove();
  await cluster.close();
});

test("every member refuses all but the restore's own requests, also after a restart", async () => {
  const headers = { "gyre-restore": "a".repeat(32) };
  await askWhenReady(at("namespaces/shop"), { method: "PUT", headers, body: '{"restoring":true}' });
  expect(await statusesIn("shop")).toEqual([423]);
  expect(await statusesIn("shop", { method: "PUT", body: "8" })).toEqual([423]);
  expect(await statusesIn("shop", { headers })).toEqual([200]);
  await cluster.node(0).stop();
  await cluster.restart(0);
  for (const key of KEYS) await askWhenReady(at(`kv/shop/${key}`), { headers });
  expect(await statusesIn("shop")).toEqual([423]);
  await run(today, "namespace", "abandon-restore", "shop", "--keep-keys");
  expect(await statusesIn("shop")).toEqual([200]);
});

test("a restore passes its check on two cores, and both then serve", async () => {
  await run(today, "restore", "backup", "-n", "shop", "--into", "today");
  expect(await statusesIn("today")).toEqual([200]);
});

test.skipIf(released === null)("the previous release's restore works on today's node", async () => {
  await run(released?.command("bun") ?? today, "restore", "backup", "-n", "shop", "--into", "old");
  expect(await statusesIn("old")).toEqual([200]);
});
