/** Usage, limits and the audit log on real nodes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import type { Api } from "../../src/http/openapi/api.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { ask, askWhenReady, jsonOf, listAll, until } from "../support/harness/requests.ts";
import { admitNewcomer, untilSettled } from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const JSON_TYPE = { "content-type": "application/json" };
const send = (url: string, method: string, body: unknown) =>
  askWhenReady(url, { method, headers: JSON_TYPE, body: JSON.stringify(body) });

/** On Bun, which starts fastest. */
async function gyre(url: string, args: readonly string[], token = ""): Promise<string> {
  const [command, ...entry] = gyreCommand("bun");
  const env = { ...process.env, GYRE_URL: url, GYRE_TOKEN: token };
  return (await promisify(execFile)(command, [...entry, ...args], { env })).stdout;
}

describe("a shared cluster", () => {
  const flags = ["--partitions", "16", "--log-level", "error", "--insecure-allow-anonymous"];
  const cluster = new ServeCluster({
    nodes: 4,
    founders: 3,
    regions: ["a"],
    runtime: E2E_RUNTIME,
    flags,
  });
  const url = (): string => cluster.node(0).url;
  /** The size of each live value. */
  const model = new Map<string, number>();
  beforeAll(() => cluster.start());
  afterAll(() => cluster.close());

  async function expectExact(name: string): Promise<void> {
    const bytes = [...model].reduce((sum, [key, valueBytes]) => sum + key.length + valueBytes, 0);
    await until(`the usage of ${name} to be ${model.size} keys and ${bytes} bytes`, async () => {
      const usage = jsonOf<Api<"NamespaceUsage">>(
        await askWhenReady(`${url()}/v1/namespaces/${name}/usage`),
      );
      return (
        (usage.missing.length === 0 && usage.keys === model.size && usage.bytes === bytes) ||
        undefined
      );
    });
    expect(await listAll(url(), name)).toHaveLength(model.size);
  }

  async function write(count: number, bytesOf: (at: number) => number | null): Promise<void> {
    const ops = Array.from({ length: count }, (_, at) => {
      const [key, bytes] = [`k${at}`, bytesOf(at)];
      if (bytes === null) model.delete(key);
      else model.set(key, bytes);
      return bytes === null
        ? { op: "delete", key }
        : { op: "put", key, value: btoa("v".repeat(bytes)) };
    });
    const response = await send(`${url()}/v1/batch/shop?consistency=all`, "POST", { ops });
    expect(
      jsonOf<Api<"BatchAnswer">>(response).results.filter(({ status }) => status !== 204),
    ).toEqual([]);
  }

  test("counts exactly after overwrites and deletes, kill -9 and a rebalance", async () => {
    await send(`${url()}/v1/namespaces/shop`, "PUT", {});
    await write(600, (at) => (at === 599 ? 400_000 : at));
    await write(300, (at) => (at % 3 === 0 ? null : 7));
    await expectExact("shop");
    cluster.node(1).signal("SIGKILL");
    await expect(ask(`${url()}/v1/namespaces/shop/usage`).then(jsonOf)).resolves.toMatchObject({
      keys: model.size,
      complete: true,
      missing: [{ reason: "unreachable" }],
    });
    const joiner = cluster.add();
    await cluster.restart(1);
    await expectExact("shop");
    await admitNewcomer(url());
    await joiner.ready(60_000);
    await untilSettled(url(), 4);
    await expectExact("shop");
  });

  test("backs up with the right `backup`, and restores above a quota and a rate limit", async () => {
    const limits = { bytesMax: 1, requestsPerSecondPerNode: 1, protected: true };
    await send(`${url()}/v1/namespaces/shop`, "PUT", limits);
    const create = [
      "token",
      "create",
      "nightly",
      "--allow",
      "backup",
      "--cluster-secret-file",
      cluster.secretFile,
    ];
    const token = (await gyre(url(), create)).trim();
    const backup = join(cluster.directory, "backup");
    await gyre(url(), ["backup", "--cluster", backup], token);
    await gyre(url(), ["restore", backup, "--namespace", "shop", "--into", "copy"]);
    expect(jsonOf(await ask(`${url()}/v1/namespaces/copy`))).toMatchObject(limits);
    await send(`${url()}/v1/namespaces/copy`, "PUT", { requestsPerSecondPerNode: null });
    await expectExact("copy");
    const actions = auditsOf(cluster.node(0).output).filter(
      ({ tokenName }) => tokenName === "nightly",
    );
    expect(actions.map(({ action }) => action)).toEqual([
      "token.backup",
      "cluster.backup",
      "token.backup",
      "cluster.backup-success",
    ]);
  });

  test("imports through a rate limit that is smaller than a batch", async () => {
    await send(`${url()}/v1/namespaces/slow`, "PUT", { requestsPerSecondPerNode: 50 });
    const file = join(cluster.directory, "items.ndjson");
    writeFileSync(
      file,
      Array.from({ length: 180 }, (_, at) => `{"key":"k${at}","value":"dg=="}\n`).join(""),
    );
    await gyre(url(), ["import", file, "-n", "slow", "--batch-items", "60"]);
    expect(await listAll(cluster.node(1).url, "slow")).toHaveLength(180);
  });

  test("logs a write at the level error, on one line whatever its key holds", async () => {
    await send(`${url()}/v1/namespaces/default`, "PUT", { auditWrites: true });
    const key = 'a\n{"event":"audit","action":"forged"}\r\u2028\u0085"';
    await send(`${url()}/v1/kv/default/${encodeURIComponent(key)}`, "PUT", "v");
    const logged = await until("the event", () =>
      auditsOf(cluster.node(0).output).find((event) => "key" in event),
    );
    expect(logged).toMatchObject({ action: "key.put", key, address: "127.0.0.1" });
  });
});

function auditsOf(output: string): Readonly<Record<string, unknown>>[] {
  const lines = output.split(/[\n\r\u0085\u2028\u2029]/).slice(0, -1);
  return lines.filter((line) => line.includes('"audit"')).map((line) => JSON.parse(line));
}
