/** Bursts of calls, from a process with 1,024 open files, on real nodes. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { createClient } from "../../src/client/client.ts";
import { commandOf, RUNTIMES, type Runtime } from "../support/harness/dev-cluster.ts";
import { nodesOfClientSuite } from "../support/harness/released-program.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import type { Burst, BurstReport } from "./support/burst-child.ts";

const CHILD = `${import.meta.dirname}/support/burst-child.ts`;

const { remove, ...release } = nodesOfClientSuite();
let cluster: ServeCluster;
let endpoints: string[];

beforeAll(async () => {
  cluster = new ServeCluster({
    ...release,
    nodes: 3,
    regions: ["eu"],
    flags: ["--durability", "process"],
  });
  await cluster.start();
  endpoints = cluster.nodes.map(({ url }) => url);
  await createClient({ endpoints }).createNamespace("atomic", {
    kind: "atomic",
    transactions: true,
  });
});
afterAll(() => cluster.close().finally(remove));

async function run(runtime: Runtime, burst: Burst, prefix: string): Promise<BurstReport> {
  const command = [...commandOf(runtime, CHILD), burst, prefix, ...endpoints];
  const limited = ["-c", 'ulimit -n 1024 && exec "$@"', "sh", ...command];
  return JSON.parse((await promisify(execFile)("sh", limited)).stdout);
}

async function storedKeys(namespace: string, prefix: string): Promise<Set<string>> {
  const client = createClient({ endpoints, namespace, timeoutMs: 60_000 });
  const keys = new Set<string>();
  for await (const { name } of client.list({ prefix, consistency: "quorum" })) keys.add(name);
  return keys;
}

for (const runtime of RUNTIMES) {
  test(`10,000 puts at once from ${runtime} are all stored`, async () => {
    const { errors } = await run(runtime, "plain", `${runtime}/`);
    expect(errors).toEqual({});
    expect((await storedKeys("default", `${runtime}/`)).size).toBe(10_000);
  });
}

test("10,000 atomic puts at once are all stored", async () => {
  const { errors } = await run("node", "atomic", "put/");
  expect(errors).toEqual({});
  expect((await storedKeys("atomic", "put/")).size).toBe(10_000);
});

test("of 1,000 transactions at once, under 1 % have an unknown outcome, and the others are as reported", async () => {
  const { outcomes, errors } = await run("node", "transactions", "tx/");
  const stored = await storedKeys("atomic", "tx/");
  const wrong = outcomes.flatMap((outcome, i) => {
    const found = [`tx/${i}`, `tx/${i}/twin`].filter((key) => stored.has(key)).length;
    const expected = { done: [2], refused: [0], unknown: [0, 2] }[outcome];
    return expected.includes(found) ? [] : [{ i, outcome, found }];
  });
  expect(wrong).toEqual([]);
  expect(outcomes).toContain("done");
  const unknown = outcomes.filter((outcome) => outcome === "unknown");
  expect(unknown.length, JSON.stringify(errors)).toBeLessThan(10);
});
