/**
 * One large partition key goes through a missed write, a rebalance, a cluster backup, `gyre verify` and two restores.
 * After each step a list of the partition key must return every key.
 *
 *     npm run campaign -- partition-keys [--runtime node|bun|deno] [--keys 100000]
 */
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { createSystemHasher } from "../../runtimes/system/system-hasher.ts";
import { parseNamespaceId } from "../../src/core/base/ids.ts";
import { makeKey, positionOf } from "../../src/core/base/key.ts";
import type { Api } from "../../src/http/openapi/api.ts";
import { readCommandLine } from "../support/command-line.ts";
import { gyreCommand, RUNTIMES, type Runtime } from "../support/harness/dev-cluster.ts";
import { hintsAt } from "../support/harness/hints-kept.ts";
import {
  type Asked,
  askWhenReady,
  jsonOf,
  listAll,
  parallel,
  until,
} from "../support/harness/requests.ts";
import { changeOf, idOf, orderRing, untilSettled } from "../support/harness/ring-orders.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const NAMESPACE = "carts";
const PARTITION_KEY = "user:42:";
/** They sort on both sides of the partition key. The first has too few delimiters. */
const NEIGHBOURS = ["user:42", "user:420:a", "user:43:a"];
/** The keys have a third part, which a rule of depth 3 adds to their partition key. */
const GROUPS = 10;
const BATCH_KEYS = 500;
/** With so few partitions, one Merkle leaf holds the whole partition key. The timeout allows for a busy machine. */
const FLAGS = ["--partitions", "16", "--request-timeout-ms", "30000"];
const MISSED_VALUE = "missed by one owner";

export interface PartitionKeyOptions {
  readonly runtime: Runtime;
  readonly keys: number;
  readonly say: (line: string) => void;
}

interface Trial extends PartitionKeyOptions {
  /** In list order. */
  readonly names: readonly string[];
  /** The key whose second write an owner misses. */
  readonly missed: string;
}

/** Returns the steps that passed. @throws Error at the first fault. */
export async function tryLargePartitionKey(options: PartitionKeyOptions): Promise<string[]> {
  const { runtime, keys, say } = options;
  const source = new ServeCluster({ nodes: 4, founders: 3, regions: ["a"], runtime, flags: FLAGS });
  const target = new ServeCluster({ nodes: 1, regions: ["a"], runtime });
  const backup = join(source.directory, "backup");
  const passed: string[] = [];
  const step = async <T>(name: string, act: () => Promise<T>): Promise<T> => {
    const startMs = performance.now();
    const result = await act();
    say(`${name}: ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
    passed.push(name);
    return result;
  };
  try {
    await Promise.all([source.start(), target.start()]);
    const names = Array.from({ length: keys }, (_, at) => `${PARTITION_KEY}${at % GROUPS}:${at}`);
    const missed = await step("fill", () => fill(source.node(0).url, names));
    const trial = { ...options, names: names.toSorted(), missed };
    await step("missed write", () => missWrite(trial, source));
    await step("rebalance", () => replaceOwner(trial, source));
    await step("backup", async () => {
      await gyre(trial, "backup", "--cluster", backup, "--url", source.node(3).url);
      await checkKeys(trial, source.node(1).url, NAMESPACE);
    });
    await step("verify", () => verify(trial, source, backup));
    await step("restore", async () => {
      await gyre(trial, "restore", backup, "--url", target.node(0).url);
      await checkRule(target.node(0).url, NAMESPACE, 2);
      await checkKeys(trial, target.node(0).url, NAMESPACE);
    });
    await step("restore into another rule", () => convert(trial, target.node(0).url, backup));
    return passed;
  } finally {
    await Promise.all([source.close(), target.close()]);
  }
}

/** Writes the keys to all owners. Returns the last of them in ring order, which anti-entropy reaches last. */
async function fill(url: string, names: readonly string[]): Promise<string> {
  const id = await createNamespace(url, NAMESPACE, 2);
  const all = [...names, ...NEIGHBOURS];
  const batches = Array.from({ length: Math.ceil(all.length / BATCH_KEYS) }, (_, at) =>
    all.slice(at * BATCH_KEYS, (at + 1) * BATCH_KEYS),
  );
  await parallel(batches, 2, async (batch) => {
    const ops = batch.map((key) => ({ op: "put", key, value: btoa(key) }));
    const { results } = await askJson<{ results: { status: number }[] }>(
      `${url}/v1/batch/${NAMESPACE}?consistency=all`,
      { method: "POST", body: JSON.stringify({ ops }) },
    );
    const refused = results.find(({ status }) => status !== 204);
    strictEqual(refused, undefined);
  });
  const hasher = await createSystemHasher();
  const placeOf = (name: string): number =>
    positionOf(makeKey(hasher, parseNamespaceId(id), name).hash);
  return names.reduce((last, name) => (placeOf(name) > placeOf(last) ? name : last));
}

/** All three nodes are owners, so there is no fallback to take a hint. Neither `explain` nor a list repairs a key. */
async function missWrite(trial: Trial, source: ServeCluster): Promise<void> {
  const { url } = source.node(0);
  const keyUrl = `${url}/v1/kv/${NAMESPACE}/${trial.missed}`;
  const context = (await askWhenReady(keyUrl)).headers.get("gyre-context") ?? "";
  await source.node(2).stop();
  const headers = { "gyre-context": context };
  const put = await askWhenReady(keyUrl, { method: "PUT", body: MISSED_VALUE, headers });
  strictEqual(put.status, 204);
  strictEqual(await hintsAt(source.nodes.slice(0, 2)), 0, "a node holds a hint");
  await source.restart(2);
  await until("all owners to hold the missed write", async () => {
    const { owners } = await explain(url, NAMESPACE, trial.missed);
    const holding = owners.filter(({ siblings }) => siblings?.[0]?.bytes === MISSED_VALUE.length);
    return holding.length === 3 ? true : undefined;
  });
  await until("a node to log that anti-entropy has exchanged the row", () =>
    source.nodes.some(({ output }) => output.includes("anti-entropy-exchanged")) ? true : undefined,
  );
  await checkKeys(trial, source.node(2).url, NAMESPACE);
}

/** Three nodes remain, so the new one must take over every shard of the old one. */
async function replaceOwner(trial: Trial, source: ServeCluster): Promise<void> {
  const { url } = source.node(1);
  const leaver = await idOf(source.node(0).url);
  const added = source.add();
  await until("the new node to ask to join", async () =>
    (await changeOf(url)).newcomers.length > 0 ? true : undefined,
  );
  // A plan counts a listed node only if it responds to a probe in time, and is refused without it.
  await until("a plan to count the new node", () =>
    orderRing(url, { join: true, leave: [leaver] }).then(
      () => true,
      (error: Error) =>
        /only 2 would be left/.test(error.message) ? undefined : Promise.reject(error),
    ),
  );
  await untilSettled(url, 3, trial.say);
  const { owners } = await explain(url, NAMESPACE, trial.missed);
  const staying = await Promise.all(source.nodes.slice(1).map((node) => idOf(node.url)));
  deepStrictEqual(owners.map(({ id }) => id).toSorted(), staying.toSorted());
  await checkKeys(trial, added.url, NAMESPACE);
}

/** A list merges what the owners hold. Only their directories show that each of them has every row. */
async function verify(trial: Trial, source: ServeCluster, backup: string): Promise<void> {
  await Promise.all(source.nodes.map((node) => node.stop()));
  const [, ...reports] = await Promise.all(
    [backup, ...[1, 2, 3].map((index) => source.dataOf(index))].map((directory) =>
      gyre(trial, "verify", directory),
    ),
  );
  const rows = trial.names.length + NEIGHBOURS.length;
  for (const report of reports) ok(report.includes(` ${rows} rows with ${rows} values`), report);
}

async function convert(trial: Trial, url: string, backup: string): Promise<void> {
  const into = "groups";
  await createNamespace(url, into, 3);
  await gyre(trial, "restore", backup, "--namespace", NAMESPACE, "--into", into, "--url", url);
  await checkRule(url, into, 3);
  await checkKeys(trial, url, into);
  const partitions = new Set<number>();
  for (let group = 0; group < GROUPS; group++) {
    const prefix = `${PARTITION_KEY}${group}:`;
    const names = trial.names.filter((name) => name.startsWith(prefix));
    checkList(await listAll(url, into, prefix), names);
    partitions.add((await explain(url, into, `${prefix}0`)).partition);
  }
  ok(partitions.size > 1, "the new rule has left all keys in one partition");
}

async function checkKeys({ names, missed }: Trial, url: string, namespace: string): Promise<void> {
  checkList(await listAll(url, namespace, PARTITION_KEY), names);
  for (const name of [missed, ...NEIGHBOURS]) {
    const { body } = await askWhenReady(`${url}/v1/kv/${namespace}/${name}`);
    strictEqual(body.toString(), name === missed ? MISSED_VALUE : name);
  }
}

function checkList(listed: readonly string[], names: readonly string[]): void {
  const at = names.findIndex((name, index) => listed[index] !== name);
  ok(at < 0, `the list has ${listed[at]} in place of ${names[at]}`);
  strictEqual(listed.length, names.length);
}

async function checkRule(url: string, namespace: string, depth: number): Promise<void> {
  const found = await askJson<{ partitionKey?: unknown }>(`${url}/v1/namespaces/${namespace}`);
  deepStrictEqual(found.partitionKey, { delimiter: ":", depth });
}

/** Returns its id. */
async function createNamespace(url: string, namespace: string, depth: number): Promise<number> {
  const body = JSON.stringify({ partitionKey: { delimiter: ":", depth } });
  const asked = { method: "PUT", body };
  return (await askJson<{ id: number }>(`${url}/v1/namespaces/${namespace}`, asked)).id;
}

function explain(url: string, namespace: string, name: string): Promise<Api<"Explanation">> {
  return askJson(`${url}/v1/cluster/explain/${namespace}/${name}`);
}

async function askJson<T>(url: string, asked: Asked = {}): Promise<T> {
  const headers = { "content-type": "application/json" };
  const response = await askWhenReady(url, { ...asked, headers });
  ok(response.status < 300, `${url}: ${response.status} ${response.body}`);
  return jsonOf<T>(response);
}

/** Returns the command's output. @throws Error unless it succeeds. */
async function gyre({ runtime }: Trial, ...argv: string[]): Promise<string> {
  const [command, ...entry] = gyreCommand(runtime);
  return (await promisify(execFile)(command, [...entry, ...argv])).stdout;
}

if (import.meta.main) {
  const { runtime, keys } = await readCommandLine({
    name: "npm run campaign -- partition-keys",
    description:
      "Takes one large partition key through a missed write, a rebalance, a backup, verify and two restores.",
    options: {
      runtime: {
        type: "choice",
        of: RUNTIMES,
        default: "node",
        description: "Of the nodes and the commands",
      },
      keys: { type: "count", default: 100_000, description: "Keys that share the partition key" },
    },
  });
  const passed = await tryLargePartitionKey({ runtime, keys, say: console.log });
  process.stdout.write(`${keys} keys of one partition key passed ${passed.length} steps\n`);
}
