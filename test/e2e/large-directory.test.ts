/** Large values in backups, restored directories and manual copies. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const KEYS = Array.from({ length: 8 }, (_, index) => `large-${index}`);
const BYTES = 3_000_000;

const cluster = new ServeCluster({ nodes: 1, regions: ["eu"] });
const others: ServeNode[] = [];
beforeAll(() => cluster.start());
afterAll(async () => {
  for (const node of others) await node.stop();
  await cluster.close();
});

function contentOf(key: string, version: string): Buffer<ArrayBuffer> {
  return Buffer.alloc(BYTES, createHash("sha512").update(`${version} ${key}`).digest());
}

async function put(node: ServeNode, key: string, version: string): Promise<void> {
  const url = `${node.url}/v1/kv/default/${key}`;
  expect((await ask(url, { method: "PUT", body: contentOf(key, version) })).status).toBe(204);
}

/** Returns which version of the value the node has. */
async function versionAt(node: ServeNode, key: string): Promise<string> {
  const { status, body } = await ask(`${node.url}/v1/kv/default/${key}`);
  const found = ["first", "second"].find((version) => body.equals(contentOf(key, version)));
  return found ?? `status ${status}, ${body.length} bytes`;
}

async function gyre(...args: readonly string[]): Promise<string> {
  const [command, ...prefix] = gyreCommand(E2E_RUNTIME);
  return (await promisify(execFile)(command, [...prefix, ...args])).stdout;
}

async function verify(data: string): Promise<unknown> {
  return JSON.parse(await gyre("verify", data, "--json"));
}

async function start(data: string): Promise<ServeNode> {
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const listen = `127.0.0.1:${clientPort}`;
  const node = new ServeNode(data, `http://${listen}`, gyreCommand(E2E_RUNTIME), [
    ...["--data", data, "--listen", listen, "--peer-listen", `127.0.0.1:${peerPort}`],
    ...["--region", "eu", "--cluster-secret-file", cluster.secretFile, "--log-format", "json"],
  ]);
  others.push(node);
  await node.ready(120_000);
  return node;
}

test("a backup taken while all values are overwritten restores intact", async () => {
  const node = cluster.node(0);
  for (const key of KEYS) await put(node, key, "first");
  const making = ask(`${node.url}/v1/backups`, { method: "POST" });
  for (const key of KEYS) await put(node, key, "second");
  const { path, values } = jsonOf<{ path: string; values: { count: number } }>(await making);
  expect(values.count).toBe(KEYS.length);
  // By now only the backup has the first versions.
  const data = join(cluster.directory, "restored");
  await gyre("restore", path, "--data", data, "--new-cluster", "drill");
  const restored = await start(data);
  for (const key of KEYS) {
    const version = await until(`${key} to be served`, async () => {
      const found = await versionAt(restored, key);
      return found.startsWith("status") ? undefined : found;
    });
    expect(["first", "second"]).toContain(version);
    expect(await versionAt(node, key)).toBe("second");
  }
  await restored.stop();
  expect(await verify(data)).toMatchObject({ sound: true });
});

test("a copy without the value files logs that, serves the rest, and accepts new values", async () => {
  const node = cluster.node(0);
  expect((await ask(`${node.url}/v1/kv/default/small`, { method: "PUT", body: "v" })).status).toBe(
    204,
  );
  await node.stop();
  const data = cluster.dataOf(0);
  expect(await verify(data)).toMatchObject({ largeValues: { count: KEYS.length } });
  const alone = join(cluster.directory, "alone");
  cpSync(data, alone, { recursive: true });
  rmSync(join(alone, "values"), { recursive: true });
  const copy = await start(alone);
  expect(copy.output).toContain("values-missing");
  expect((await ask(`${copy.url}/v1/kv/default/small`)).body.toString()).toBe("v");
  // Never "not found": the value was acknowledged.
  const { status } = await ask(`${copy.url}/v1/kv/default/${KEYS[0]}`);
  expect(status).toBeGreaterThanOrEqual(500);
  const [written = "", ...lost] = KEYS;
  await put(copy, written, "first");
  await until("the new value to be served", async () =>
    (await versionAt(copy, written)) === "first" ? true : undefined,
  );
  await copy.stop();
  expect(readdirSync(join(alone, "values"))).toHaveLength(1);

  // Follow the advice in the log.
  cpSync(join(data, "values"), join(alone, "values"), { recursive: true });
  const whole = await start(alone);
  expect(whole.output).not.toContain("values-missing");
  for (const key of lost) expect(await versionAt(whole, key)).toBe("second");
  expect(await versionAt(whole, written)).toBe("first");
  await whole.stop();
  expect(await verify(alone)).toMatchObject({ sound: true });
});
