/**
 * What requests cost as a cluster grows, which still work with two nodes down, and what more cores bring. Prints
 * Markdown tables. cores.ts explains the part `cores`, and the rest of this comment the part `sizes`.
 *
 *     npm run bench -- scale [--only cores] [--sizes 3,6] [--runtime bun]
 *
 * The nodes are spread over three regions without delay. Two namespaces hold the same 5,000 keys, ten for each of 500
 * users, and in one the user is the partition key. One node of each region coordinates, one request at a time. Each
 * node of a large cluster serves less of the warm-up, so its code is less optimized.
 *
 * - Processor time is that of all threads of all nodes, from /proc, and messages are counted in the metrics. The kinds
 *   of request take turns with an idle second, whose rates are subtracted. The median of the rounds counts.
 * - Scans and rows are counted around each of 21 lists. The mean shows what hedges and continuations add to the median.
 * - Three nodes of `--commit` take turns with three of the working tree at lists of 1,000 keys.
 * - Two nodes of different regions are killed. For each of 100 users whose strict get still works, a list must return
 *   all ten keys, and a watch must reach its first `sync`.
 */
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { CliError } from "../../src/program/platform/errors.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../../test/support/goals.ts";
import { RELEASE_KINDS } from "../../test/support/harness/released-program.ts";
import { Processors } from "../../test/support/processors.ts";
import { findProgram, releasedRoot } from "../peers-stores.ts";
import { PEER_PORT, Workspace } from "../servers.ts";
import { ScaleCluster } from "./cluster.ts";
import { measureCores } from "./cores.ts";
import { compareLongLists, measureCosts, type Ratios } from "./costs.ts";
import { withTwoDown } from "./outage.ts";
import { KINDS } from "./requests.ts";
import { missedGoals, printCosts, printGoals, type Result } from "./tables.ts";

const { runtime, port, commit, ...values } = await readCommandLine({
  name: "npm run bench -- scale",
  description: "The cost of gets, puts and lists on clusters of several sizes in three regions",
  options: {
    only: { type: "choices", of: ["sizes", "cores"], default: "sizes,cores", description: "Parts" },
    sizes: {
      type: "choices",
      of: ["3", "6", "9", "12", "18", "24", "36", "48"],
      default: "3,12,36",
      description: "Numbers of nodes. Three always run, as the baseline",
    },
    runtime: { type: "choice", of: ["node", "bun"], default: "node", description: "Of the nodes" },
    warmup: { type: "count", default: 3, description: "Seconds for each kind of request" },
    rounds: {
      type: "count",
      description: "Turns of each kind of request (default: 5, and 3 for cores)",
    },
    cores: {
      type: "choice",
      of: ["1", "2", "3", "4", "8"],
      default: "4",
      description: "Cores: of each machine",
    },
    stores: {
      type: "choices",
      of: ["etcd", "nodes", "machines"],
      default: "etcd,nodes,machines",
      description: "Cores: nodes is Gyre by default, and machines Gyre with --cores",
    },
    etcd: { type: "text", hint: "PATH", description: "Cores: path of etcd, if not on the PATH" },
    connections: {
      type: "count",
      default: 64,
      description: "Cores: requests in flight for each server, and then for each core",
    },
    "warmup-max": { type: "count", default: 600, description: "Cores: seconds, for all stores" },
    puts: { type: "count", default: 8_000, description: "Cores: in each of Gyre's turns" },
    commit: { type: "text", hint: "COMMIT", default: RELEASE_KINDS, description: "The release" },
    port: { type: "count", default: 7500, description: "First of the 200 ports used" },
    goals: GOALS_OPTION,
  },
});
const schedule = { warmupMs: values.warmup * 1_000, rounds: values.rounds ?? 5 };

function say(line: string): void {
  console.error(`${(performance.now() / 1_000).toFixed(0).padStart(4)} s  ${line}`);
}

/** Both clusters are new and get the same requests, so that neither is warmer. */
async function againstRelease(): Promise<Ratios> {
  const root = releasedRoot(commit);
  const ours = new ScaleCluster({ runtime, nodes: 3, port });
  const released = new ScaleCluster({ runtime, nodes: 3, port: port + 2 * PEER_PORT, root });
  await Promise.all([ours.start(["plain"]), released.start(["plain"])]);
  const ratios = await compareLongLists(ours, released, schedule);
  await Promise.all([ours.remove(), released.remove()]);
  say(`compared with ${commit}`);
  return ratios;
}

async function measure(nodes: number): Promise<Result> {
  const cluster = new ScaleCluster({ runtime, nodes, port });
  await cluster.start(["plain", "partitioned"]);
  say(`${nodes} nodes have started and hold their keys`);
  const costs = await measureCosts(cluster, KINDS, schedule);
  say([...costs].map(([{ title }, { cpuMs }]) => `${title} ${cpuMs.toFixed(2)} ms`).join(", "));
  const outage = nodes > 3 ? await withTwoDown(cluster) : [];
  await cluster.remove();
  return { nodes, costs, outage };
}

async function measureSizes(): Promise<void> {
  const ratios = await againstRelease();
  const results: Result[] = [];
  const sizes = [...new Set([3, ...values.sizes.map(Number)])].sort((a, b) => a - b);
  for (const nodes of sizes) results.push(await measure(nodes));
  console.log("");
  printCosts(results);
  console.log("");
  printGoals(results, commit, ratios);
}

/** Reports a missing etcd before anything starts. */
function findEtcd(): string | null {
  if (!values.only.includes("cores") || !values.stores.includes("etcd")) return null;
  try {
    return findProgram("etcd", values.etcd);
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    console.error(error.message);
    process.exit(error.exitCode);
  }
}

const etcdPath = findEtcd();
// Other programs on the same cores make every figure meaningless.
const processors = new Processors();
await pause(500);
console.log(`Before the run: ${processors}`);
// The nodes inherit this, so that each need not compile the bundle again.
process.env["NODE_COMPILE_CACHE"] ??= new Workspace().path;

if (values.only.includes("sizes")) await measureSizes();
const coresOptions = {
  runtime,
  port,
  cores: Number(values.cores),
  stores: values.stores,
  etcdPath,
  rounds: values.rounds ?? 3,
  connections: values.connections,
  warmupMaxMs: 1_000 * values["warmup-max"],
  puts: values.puts,
};
const failed = values.only.includes("cores") ? await measureCores(coresOptions, say) : 0;
process.exitCode = exitCodeOf({ failed, missed: missedGoals.length }, values.goals);
