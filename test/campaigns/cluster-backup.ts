/**
 * Backs up six nodes under load while the sixth is joining, restores the backup onto one node and onto three, and
 * compares every key. Prints the time and the peak memory of each step. It needs the machine to itself: on full cores
 * the backup yields, and the run fails if the rebalance ends first.
 *
 *     npm run campaign -- backup [--runtime node|bun|deno] [--keys 200000]
 */
import { createHash, randomBytes } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../support/command-line.ts";
import { RUNTIMES, type Runtime } from "../support/harness/dev-cluster.ts";
import { measureCommand, peakMib } from "../support/harness/measured-command.ts";
import { ask, jsonOf, listAll, parallel, until } from "../support/harness/requests.ts";
import { ResizeLoad } from "../support/harness/resize-load.ts";
import { admitNewcomer, changeOf } from "../support/harness/ring-orders.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const BATCH_KEYS = 1_000;
const LOAD_PER_SECOND = 100;
const MIB = 1024 * 1024;
/** The keys that the load overwrites with rising numbers. */
const REGISTER = "register-";

export interface BackupOptions {
  readonly runtime: Runtime;
  readonly keys: number;
  readonly largeBytes: readonly number[];
  /** For the nodes of the source. */
  readonly flags: readonly string[];
  readonly say: (line: string) => void;
}

/** Returns the number of keys compared in each target, and what was wrong. */
export async function backUpAndRestore(
  options: BackupOptions,
): Promise<{ compared: number; faults: string[] }> {
  const { runtime, say, flags } = options;
  const source = new ServeCluster({
    nodes: 6,
    founders: 5,
    regions: ["eu", "us", "ap"],
    runtime,
    flags,
  });
  const directory = join(source.directory, "backup");
  const faults: string[] = [];
  try {
    await source.start();
    const before = await backUp(options, source, directory, faults);
    await Promise.all(source.nodes.map((node) => node.stop()));
    for (const name of ["", ...readdirSync(directory)]) {
      if ((statSync(join(directory, name)).mode & 0o077) !== 0)
        faults.push(`others may read "${name}"`);
    }
    await gyre(options, [], "verify", directory);
    for (const nodes of [1, 3]) {
      const target = new ServeCluster({ nodes, regions: ["home"], runtime });
      try {
        await target.start();
        say(`onto ${nodes} nodes:`);
        await gyre(options, target.nodes, "restore", directory, "--url", target.node(0).url);
        faults.push(...differences(before, await contentsOf(target.node(nodes - 1).url)));
      } finally {
        await target.close();
      }
    }
    return { compared: before.size, faults };
  } finally {
    await source.close();
  }
}

/** Returns what the cluster held right before the backup began. */
async function backUp(
  options: BackupOptions,
  source: ServeCluster,
  directory: string,
  faults: string[],
): Promise<Contents> {
  const { url } = source.node(0);
  const load = new ResizeLoad(
    source.nodes.map((node) => node.url),
    options.keys,
  );
  await load.fill();
  await fillSpecial(url, options.largeBytes);
  const before = await contentsOf(url);
  load.start(LOAD_PER_SECOND);
  try {
    source.add();
    await admitNewcomer(url);
    const isMoving = async () => (await changeOf(url)).unitsLeft > 0;
    await until("the rebalance to begin", async () =>
      (await changeOf(url)).state === "copying" ? true : undefined,
    );
    for (const prefix of ["added-", REGISTER]) {
      for (const [key, value] of await contentsOf(url, prefix)) before.set(key, value);
    }
    const said = await gyre(options, source.nodes, "backup", "--cluster", directory, "--url", url);
    if (said.includes("starting over")) faults.push("the backup started over in ring order");
    if (!(await isMoving())) faults.push("the rebalance ended before the backup");
    return before;
  } finally {
    await load.stop();
    load.close();
    faults.push(...load.lost, ...load.stale);
    options.say(
      `${load.acknowledged} writes acknowledged meanwhile, ${load.refusals.length} requests failed`,
    );
  }
}

async function put(
  url: string,
  body: string | Uint8Array<ArrayBuffer>,
  headers: Record<string, string> = {},
) {
  return await until(`the put of ${url}`, async () => {
    const response = await ask(url, { method: "PUT", body, headers });
    return response.status < 300 ? response : undefined;
  });
}

export async function fillSpecial(url: string, largeBytes: readonly number[]): Promise<void> {
  await put(`${url}/v1/namespaces/shop`, JSON.stringify({ conflict: "siblings" }));
  for (const [index, bytes] of largeBytes.entries()) {
    await put(`${url}/v1/kv/shop/large-${index}`, new Uint8Array(randomBytes(bytes)));
  }
  const cart = `${url}/v1/kv/shop/cart?ttl=86400`;
  const context = (await put(cart, "base")).headers.get("gyre-context") ?? "";
  for (const value of ["a", "b"]) {
    await put(cart, value, { "gyre-context": context, "gyre-metadata": `%22${value}%22` });
  }
}

/** By namespace and key: a register's number, or all that a get shows but for the dots. */
type Contents = Map<string, string>;

export async function contentsOf(url: string, prefix = ""): Promise<Contents> {
  const contents = new Map<string, string>();
  for (const namespace of ["default", "shop"]) {
    const keys = await listAll(url, namespace, prefix);
    // Only this namespace has large values.
    const size = namespace === "shop" ? 1 : BATCH_KEYS;
    const starts = Array.from({ length: Math.ceil(keys.length / size) }, (_, at) => at * size);
    await parallel(starts, 2, async (start) => {
      let names = keys.slice(start, start + size);
      // On a busy machine some gets of a batch may fail.
      await until("a batch of gets", async () => {
        const results = await getAll(url, namespace, names);
        names = names.filter((name, index) => {
          const result = results[index] ?? { status: 503 };
          if (result.status < 500) contents.set(`${namespace}/${name}`, describe(name, result));
          return result.status >= 500;
        });
        return names.length === 0 ? true : undefined;
      });
    });
  }
  return contents;
}

interface Result {
  readonly status: number;
  readonly value?: string;
}

async function getAll(url: string, namespace: string, keys: readonly string[]): Promise<Result[]> {
  const response = await ask(`${url}/v1/batch/${namespace}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ ops: keys.map((key) => ({ op: "get", key })) }),
  });
  return response.status === 200 ? jsonOf<{ results: Result[] }>(response).results : [];
}

function describe(name: string, result: Result): string {
  if (name.startsWith(REGISTER)) return Buffer.from(result.value ?? "", "base64").toString();
  const ofCluster = ["context", "dot", "etag", "acks"];
  const text = JSON.stringify(result, (field, value) =>
    ofCluster.includes(field) ? undefined : value,
  );
  return text.length < 1000 ? text : createHash("sha256").update(text).digest("hex");
}

/** The load has written on, so the backup may hold further `added-` keys, and higher numbers in registers. */
export function differences(before: Contents, after: Contents): string[] {
  const faults: string[] = [];
  for (const [key, was] of before) {
    const now = after.get(key);
    const isSame = key.includes(REGISTER) ? Number(now) >= Number(was) : now === was;
    if (!isSame) faults.push(`${key} was ${was}, and is ${now}`);
  }
  for (const key of after.keys()) {
    if (!before.has(key) && !/\/(?:added|register)-/.test(key)) faults.push(`${key} is new`);
  }
  return faults;
}

async function gyre(
  { runtime, say }: BackupOptions,
  nodes: ServeCluster["nodes"],
  ...argv: string[]
): Promise<string> {
  const nodePeak = () => Math.max(...nodes.map(({ pid }) => peakMib(pid)));
  const nodesBefore = nodePeak();
  const { output, seconds, mib } = await measureCommand(runtime, argv);
  const ofNodes =
    nodes.length === 0
      ? ""
      : `; that of the largest node rose from ${nodesBefore} to ${nodePeak()} MiB`;
  say(`${output}gyre ${argv[0]}: ${seconds.toFixed(1)} s, peak memory ${mib} MiB${ofNodes}`);
  return output;
}

async function main(): Promise<number> {
  const { runtime, keys } = await readCommandLine({
    name: "npm run campaign -- backup",
    description:
      "Backs up six nodes during a rebalance, restores onto one node and onto three, and compares.",
    options: {
      runtime: {
        type: "choice",
        of: RUNTIMES,
        default: "node",
        description: "Of the nodes and the commands",
      },
      keys: { type: "count", default: 200_000, description: "Keys of 100 bytes" },
    },
  });
  const largeBytes = [300_000, MIB, MIB, 5 * MIB, 10 * MIB, 25 * MIB, 25 * MIB];
  // This rate keeps the rebalance running for as long as the backup takes.
  const flags = ["--copy-bytes-per-second", "4MiB"];
  const { compared, faults } = await backUpAndRestore({
    runtime,
    keys,
    largeBytes,
    flags,
    say: console.log,
  });
  for (const fault of faults.slice(0, 20)) console.log(fault);
  console.log(`${compared} keys compared in each target, ${faults.length} faults`);
  return faults.length === 0 ? 0 : 1;
}

if (import.meta.main) process.exitCode = await main();
