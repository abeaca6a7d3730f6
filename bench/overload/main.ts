/**
 * Gyre and etcd under more load than they can serve, three nodes each. Prints a Markdown table of the goals.
 *
 *     npm run bench -- overload [--stores node,released] [--only puts-3x,list-500] [--seconds 6]
 *
 * The stores run one after the other. `released` is by default 0.2.0+watch, which has no admission control. A run needs
 * Linux, an idle machine and a limit of 20,000 open files. Latency counts from the time that a request was due, and a
 * failed request counts as infinitely slow.
 *
 * - `puts-2x`, `puts-3x`, `gets-2x`, `gets-3x`: the peak is the best two seconds of 64 connections in a closed loop,
 *   after a warm-up. Then requests fall due at two or three times that rate, at all nodes. A client gives
 *   up one second after the due time. Useful requests are those that succeed in time. Afterwards the rate falls
 *   to half the peak. Service is normal from the first second in which 99 % of requests succeed within 100 ms.
 * - `put-64`, `put-3000`, `put-6000`, `connect-3000`, `list-48`, `list-500`, `batches`: that many connections flood one
 *   namespace at one node, and ignore Retry-After. A list asks for 1,000 keys, and `batches` has 16 connections that
 *   send 1,000 puts at a time. `connect-3000` opens a connection for each put. Meanwhile another thread sends 25
 *   requests a second to a quiet namespace. Its p99 has only 150 samples, so give more `--seconds` for a close result.
 * - `cpu`: the processor time of all nodes for a request, relative to `--commit`. Both clusters stay up and take short
 *   turns, so that both see the same machine. The figure is the median of the rounds. `--commit HEAD` shows the noise.
 * - `regions`: the throughput of 256 connections at one of three regions, relative to `--commit`. It is measured again
 *   for three seconds after another region is stopped with SIGSTOP. That figure varies widely, because chance decides
 *   which of two equally distant nodes a get asks first.
 *
 * The goals are useful puts of 70 % of the peak at twice its rate and 50 % at three times, normal service within 2 s,
 * and a quiet namespace without failures whose p99 is at most three times that beside `put-64`.
 *
 * The generator shares the cores, and each client of Gyre that gives up costs it a new connection. As root it raises its
 * priority. It drops a request that it cannot send within 250 ms, or while 16,000 are in flight. If it sends less than
 * 95 % of the load, the result does not count. The store that runs first does worse, because the generator is still
 * cold.
 *
 * Gyre gets a connection for each request in flight, which HTTP/1.1 needs. etcd is asked over gRPC, where the clients of
 * a namespace share one connection to each member, and one that gives up cancels its call. Only `connect-3000` opens
 * more. etcd's namespaces are key prefixes, and its batches are transactions.
 */
import { RELEASE_KINDS } from "../../test/harness/released-program.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { GOALS_OPTION } from "../../test/support/goals.ts";
import { whole } from "../bulk/comparison.ts";
import { acrossRegions, processorTime } from "./against-release.ts";
import { judgeOverload, measurePeak, overload } from "./beyond-peak.ts";
import type { Run } from "./clients.ts";
import { Cluster, findStore, gyreColumn, releaseOf, STORES, USUAL_CLIENTS } from "./cluster.ts";
import { quantileMs } from "./figures.ts";
import { flood, judgeFlood } from "./floods.ts";
import { type Finding, runAndReport } from "./report.ts";
import type { Workload } from "./workload.ts";

const OVERLOADS = [
  { name: "puts-2x", kind: "put", times: 2 },
  { name: "puts-3x", kind: "put", times: 3 },
  { name: "gets-2x", kind: "get", times: 2 },
  { name: "gets-3x", kind: "get", times: 3 },
] as const;
const USUAL_FLOOD = { name: "put-64", kind: "put", connections: USUAL_CLIENTS } as const;
const FLOODS = [
  USUAL_FLOOD,
  { name: "put-3000", kind: "put", connections: 3_000 },
  { name: "put-6000", kind: "put", connections: 6_000 },
  { name: "connect-3000", kind: "put", connections: 3_000, reconnects: true },
  { name: "list-48", kind: "list", connections: 48 },
  { name: "list-500", kind: "list", connections: 500 },
  { name: "batches", kind: "batch", connections: 16 },
] as const;
const CONTESTS = [
  { name: "cpu", run: processorTime },
  { name: "regions", run: acrossRegions },
] as const;
const SCENARIOS = [...OVERLOADS, ...FLOODS, ...CONTESTS].map(({ name }) => name);

const values = await readCommandLine({
  name: "npm run bench -- overload",
  description: "Gyre and etcd under overload and beside a loud tenant, three nodes each",
  options: {
    stores: {
      type: "choices",
      of: STORES,
      default: "node,bun,etcd",
      description: "node and bun: Gyre on that runtime; released: --commit",
    },
    only: { type: "choices", of: SCENARIOS, default: SCENARIOS.join(), description: "Scenarios" },
    seconds: { type: "count", default: 6, min: 2, description: "Length of an overload or flood" },
    peak: {
      type: "count",
      description: "Take this for the peak, in requests a second, to give all stores the same load",
    },
    rounds: { type: "count", default: 7, description: "Rounds of `cpu`" },
    flooded: {
      type: "choice",
      of: ["one", "all"],
      default: "one",
      description: "The nodes that the loud and the quiet namespace ask",
    },
    commit: { type: "text", hint: "COMMIT", default: RELEASE_KINDS, description: "The release" },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    port: { type: "count", default: 7500, description: "First of the 200 ports used" },
    goals: GOALS_OPTION,
  },
});

const LOUD_KEYS = 5_000;
const QUIET_KEYS = 100;

const isWanted = ({ name }: { readonly name: string }): boolean =>
  values.only.some((wanted) => wanted === name);

/** A scenario's findings, and its runs for the count of problems. */
interface Result {
  readonly name: string;
  readonly findings: readonly Finding[];
  readonly runs: readonly Run[];
}

async function* overloads(loud: Workload): AsyncGenerator<Result> {
  for (const kind of ["put", "get"] as const) {
    const wanted = OVERLOADS.filter((each) => each.kind === kind && isWanted(each));
    // The peak of puts is also the warm-up of the floods.
    if (wanted.length === 0 && !(kind === "put" && FLOODS.some(isWanted))) continue;
    const workload = { ...loud, kind };
    const peak = await measurePeak(workload);
    const findings = [{ title: `peak: ${kind}s a second`, measured: whole(peak) }];
    yield { name: `peak of ${kind}s`, findings, runs: [] };
    for (const { name, times } of wanted) {
      const shape = { kind, peak: values.peak ?? peak, times, seconds: values.seconds };
      const run = await overload(workload, shape);
      yield { name, findings: judgeOverload(run, shape), runs: [run] };
    }
  }
}

async function* floods(cluster: Cluster, everywhere: Workload): AsyncGenerator<Result> {
  if (!FLOODS.some(isWanted)) return;
  const servers = values.flooded === "one" ? cluster.servers.slice(0, 1) : cluster.servers;
  const quiet = await cluster.fill("quiet", QUIET_KEYS, servers);
  const loud = { ...everywhere, ports: quiet.ports };
  let usualP99Ms: number | null = null;
  for (const each of FLOODS.filter((one) => one === USUAL_FLOOD || isWanted(one))) {
    const flooded = await flood(each, { loud, quiet }, values.seconds);
    const findings = judgeFlood(each, flooded, usualP99Ms);
    usualP99Ms ??= quantileMs(flooded.quiet.samples, 0.99);
    yield { name: each.name, findings, runs: [flooded.loud, flooded.quiet] };
  }
}

const HARMS = {
  indeterminate: "indeterminate puts",
  notReady: "`not_ready`",
  hints: "hints stored",
  suspected: "members suspected",
} as const;

/** Runs the scenarios one after the other, and finally reports the harm that each did to Gyre. */
async function* underLoad(cluster: Cluster): AsyncGenerator<Finding> {
  const { isGyre } = cluster.column;
  const loud = await cluster.fill("loud", LOUD_KEYS);
  const harms: { name: string; counts: Record<keyof typeof HARMS, number> }[] = [];
  let before = { hints: 0, suspected: 0 };
  for (const scenarios of [overloads(loud), floods(cluster, loud)]) {
    for await (const { name, findings, runs } of scenarios) {
      yield* findings;
      await cluster.settle();
      if (!isGyre) continue;
      const after = await cluster.distress();
      const counts = {
        indeterminate: runs.reduce((sum, { problems }) => sum + problems.indeterminate, 0),
        notReady: runs.reduce((sum, { problems }) => sum + problems.notReady, 0),
        hints: after.hints - before.hints,
        suspected: after.suspected - before.suspected,
      };
      harms.push({ name, counts });
      before = after;
    }
  }
  if (!isGyre) return;
  for (const harm of Object.keys(HARMS) as (keyof typeof HARMS)[]) {
    const found = harms.filter(({ counts }) => counts[harm] > 0);
    yield {
      title: `${HARMS[harm]}, in any of these`,
      measured:
        found.map(({ name, counts }) => `${whole(counts[harm])} (${name})`).join(", ") || "0",
      goal: { text: "0", isMet: found.length === 0 },
    };
  }
}

await runAndReport(values.goals, async (note) => {
  const stores = values.stores.map((name) => findStore(name, values));
  const ours = stores.flatMap((store) =>
    store.kind === "gyre" && store.release === null ? [store.runtime] : [],
  );
  const release = ours.length > 0 && CONTESTS.some(isWanted) ? releaseOf(values.commit) : null;
  for (const store of [...OVERLOADS, ...FLOODS].some(isWanted) ? stores : []) {
    const cluster = await Cluster.of(store, values.port);
    await cluster.start();
    for await (const finding of underLoad(cluster)) note(cluster.column, finding);
    await cluster.remove();
  }
  if (release === null) return;
  for (const { run } of CONTESTS.filter(isWanted)) {
    for (const runtime of ours) {
      // Relays keep their ports until the end, so each runtime has its own.
      const port = values.port + (runtime === "bun" ? 100 : 0);
      const findings = run({ runtime, release, port, rounds: values.rounds });
      for await (const finding of findings) note(gyreColumn(runtime, null), finding);
    }
  }
});
