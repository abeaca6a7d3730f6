/**
 * Gyre and etcd under more load than they can serve, three nodes each. Prints a Markdown table of the goals.
 *
 *     npm run bench -- overload [--stores node,released] [--only puts-3x,list-500] [--seconds 6]
 *
 * All stores stay up, and take turns at each scenario. `released` is by default 0.2.0+watch, which has no admission
 * control. A run needs Linux, an idle machine and a limit of 20,000 open files. Latency counts from the time that a
 * request was due, and a failed request counts as infinitely slow.
 *
 * - `gets-2x`, `gets-3x`, `puts-2x`, `puts-3x`: the peak is that of 64 requests in flight (peak.ts). Then requests fall
 *   due at two or three times that rate, at all nodes. A client gives up one second after the due time. Useful requests
 *   are those that succeed in time. Afterwards the rate falls to half the peak. Service is normal from the first second
 *   in which 99 % of requests succeed within 100 ms.
 * - `spike`, `burst`: clients that wait ten seconds, and do not retry. The spike is 1.5 s of puts at twice the peak. The
 *   burst is 12,000 puts at once, at one node, each on a new connection.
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
 * no failure in the spike or the burst, and a quiet namespace without failures whose p99 is at most three times that
 * beside `put-64`.
 *
 * Each client of Gyre that gives up costs the generator a new connection. So the generator takes one core for itself,
 * and the servers share the others (machine.ts). Without taskset or a second core, all share the same cores, and as root
 * the generator raises its priority. `cpu` and `regions` always use all cores.
 *
 * The generator drops a request that it cannot send within 250 ms, or 1 s in the burst, or while 16,000 are in flight.
 * A load that it did not really send (sent.ts) gets the words "not sent" in place of its figures.
 *
 * Gets come before puts, because a flood of puts slows the gets of etcd 3.4 until its next restart. Each get copies the
 * buffer of recent writes at its full capacity, and that buffer never shrinks.
 *
 * Gyre gets a connection for each request in flight, which HTTP/1.1 needs. etcd is asked over gRPC, where the clients of
 * a namespace share one connection to each member, and one that gives up cancels its call. Only `connect-3000` and
 * `burst` open more. etcd's namespaces are key prefixes, and its batches are transactions.
 */

import { readCommandLine } from "../../test/support/command-line.ts";
import { GOALS_OPTION } from "../../test/support/goals.ts";
import { RELEASE_KINDS } from "../../test/support/harness/released-program.ts";
import { whole } from "../bulk/comparison.ts";
import { USUAL_KEYS } from "../usual.ts";
import { acrossRegions, processorTime } from "./against-release.ts";
import { judgeOverload, overload } from "./beyond-peak.ts";
import type { Run } from "./clients.ts";
import {
  Cluster,
  findStore,
  gyreColumn,
  releaseOf,
  STORES,
  type Store,
  USUAL_CLIENTS,
} from "./cluster.ts";
import { effortOf, quantileMs } from "./figures.ts";
import { flood, judgeFlood } from "./floods.ts";
import { Harms } from "./harms.ts";
import { type Cores, divideCores, requireOpenFiles } from "./machine.ts";
import { BURST_PUTS, burst, judgeBurst, judgeSpike, spike } from "./patient.ts";
import { type Peak, withPeaks } from "./peak.ts";
import { type Finding, ifSent, type Note, runAndReport } from "./report.ts";
import { type Effort, shortfallOf } from "./sent.ts";
import { IN_FLIGHT_MAX } from "./transports.ts";
import type { Workload } from "./workload.ts";

/** Gets come first. `connections` is the most that a scenario opens. */
const OVERLOADS = [
  { name: "gets-2x", kind: "get", times: 2, connections: IN_FLIGHT_MAX },
  { name: "gets-3x", kind: "get", times: 3, connections: IN_FLIGHT_MAX },
  { name: "puts-2x", kind: "put", times: 2, connections: IN_FLIGHT_MAX },
  { name: "puts-3x", kind: "put", times: 3, connections: IN_FLIGHT_MAX },
] as const;
const SPIKE = { name: "spike", kind: "put", connections: IN_FLIGHT_MAX } as const;
const BURST = { name: "burst", kind: "put", connections: BURST_PUTS } as const;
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
const LOADS = [...OVERLOADS, SPIKE, BURST, ...FLOODS];
const SCENARIOS = [...LOADS, ...CONTESTS].map(({ name }) => name);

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
    generator: {
      type: "choice",
      of: ["apart", "shared"],
      default: "apart",
      description: "apart: on a core of its own, if possible; shared: on the servers' cores",
    },
    commit: { type: "text", hint: "COMMIT", default: RELEASE_KINDS, description: "The release" },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    port: { type: "count", default: 7500, description: "First of the 200 ports used" },
    goals: GOALS_OPTION,
  },
});

const QUIET_KEYS = 100;
const PORTS_PER_STORE = 10;

const isWanted = ({ name }: { readonly name: string }): boolean =>
  values.only.some((wanted) => wanted === name);

/** A scenario's findings, and its runs for the count of problems. */
interface Result {
  readonly name: string;
  readonly findings: readonly Finding[];
  readonly runs: readonly Run[];
  /** Of every load that the findings rest on. */
  readonly efforts: readonly Effort[];
}

interface Subject {
  readonly cluster: Cluster;
  readonly loud: Workload;
  /** Null for etcd. */
  readonly harms: Harms | null;
}

async function* overloads(
  workload: Workload,
  measured: Peak,
  cores: Cores,
): AsyncGenerator<Result> {
  const { kind } = workload;
  const findings = [{ title: `peak: ${kind}s a second`, measured: whole(measured.perSecond) }];
  yield { name: `peak of ${kind}s`, findings, runs: [], efforts: [measured.effort] };
  const peak = values.peak ?? measured.perSecond;
  const ofPeak = values.peak === undefined ? [measured.effort] : [];
  const send = async (load: () => Promise<Run>, judge: (run: Run) => Finding[], basis = ofPeak) => {
    const restore = cores.favourGenerator();
    const run = await load();
    restore();
    return { findings: judge(run), runs: [run], efforts: [...basis, effortOf(run.samples)] };
  };
  if (kind === "put" && isWanted(SPIKE))
    yield { name: SPIKE.name, ...(await send(() => spike(workload, peak), judgeSpike)) };
  for (const { name, times } of OVERLOADS.filter((each) => each.kind === kind && isWanted(each))) {
    const shape = { kind, peak, times, seconds: values.seconds };
    const judge = (run: Run): Finding[] => judgeOverload(run, shape);
    yield { name, ...(await send(() => overload(workload, shape), judge)) };
  }
  if (kind === "put" && isWanted(BURST))
    yield { name: BURST.name, ...(await send(() => burst(workload), judgeBurst, [])) };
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
    const { efforts } = flooded;
    const isSent = efforts.every((effort) => shortfallOf(effort) === null);
    usualP99Ms ??= isSent ? quantileMs(flooded.quiet.samples, 0.99) : Number.NaN;
    yield { name: each.name, findings, runs: [flooded.loud, flooded.quiet], efforts };
  }
}

/** Runs the first scenario on every store, then the second, and so on. All stores have the same scenarios. */
async function takeTurns<One extends Subject>(
  subjects: readonly One[],
  scenariosOf: (subject: One) => AsyncGenerator<Result>,
  note: Note,
): Promise<void> {
  const turns = subjects.map((subject) => ({ ...subject, scenarios: scenariosOf(subject) }));
  for (;;) {
    for (const { cluster, harms, scenarios } of turns) {
      const next = await scenarios.next();
      if (next.done === true) return;
      const { name, findings, runs, efforts } = next.value;
      for (const finding of ifSent(efforts, findings)) note(cluster.column, finding);
      await cluster.settle();
      await harms?.add(name, runs);
    }
  }
}

async function underLoad(stores: readonly Store[], note: Note): Promise<void> {
  const cores = divideCores(values.generator === "apart");
  console.log(cores.description);
  const subjects: Subject[] = [];
  for (const [i, store] of stores.entries()) {
    const cluster = await Cluster.of(store, values.port + i * PORTS_PER_STORE);
    for (const server of cluster.servers) server.wrapper = cores.wrapper;
    await cluster.start();
    const harms = cluster.column.isGyre ? new Harms(cluster) : null;
    subjects.push({ cluster, harms, loud: await cluster.fill("loud", USUAL_KEYS) });
  }
  // The peak of puts is also the warm-up of the burst and of all floods.
  const kinds = new Set(LOADS.filter(isWanted).map(({ kind }) => (kind === "get" ? kind : "put")));
  for (const kind of kinds) {
    const measured = await withPeaks(subjects, kind);
    await takeTurns(measured, ({ loud, peak }) => overloads({ ...loud, kind }, peak, cores), note);
  }
  await takeTurns(subjects, ({ cluster, loud }) => floods(cluster, loud), note);
  for (const { cluster, harms } of subjects) {
    for (const finding of harms?.findings() ?? []) note(cluster.column, finding);
    await cluster.remove();
  }
  cores.release();
}

await runAndReport(values.goals, async (note) => {
  requireOpenFiles(LOADS.filter(isWanted));
  const stores = values.stores.map((name) => findStore(name, values));
  const ours = stores.flatMap((store) =>
    store.kind === "gyre" && store.release === null ? [store.runtime] : [],
  );
  const release = ours.length > 0 && CONTESTS.some(isWanted) ? releaseOf(values.commit) : null;
  if (LOADS.some(isWanted)) await underLoad(stores, note);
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
