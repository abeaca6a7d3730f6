/**
 * Measures throughput right after a start. Three idle nodes are restarted one by one. An even mix of puts and gets is
 * then measured for the first five seconds, and for another five in the steady state.
 *
 *     npm run bench -- start [--runtime node,bun] [--rounds 3] [--starts usual,cold,long,plain]
 */
import { readCommandLine } from "../test/support/command-line.ts";
import { Processors } from "../test/support/processors.ts";
import { Load } from "./load.ts";
import { type Runtime, type Server, Workspace } from "./servers.ts";
import { cpuMsOf, loadOn, median, row } from "./usual.ts";

const values = await readCommandLine({
  name: "npm run bench -- start",
  description: "Throughput of three nodes after a start, relative to the steady state",
  options: {
    runtime: {
      type: "choices",
      of: ["node", "bun"],
      default: "node,bun",
      description: "Runtime of the nodes",
    },
    starts: {
      type: "choices",
      of: ["usual", "cold", "long", "plain"],
      default: "usual,cold",
      description: "cold: --warm-up-ms 0; long: --warm-up-ms 10000; plain: Node with --no-turbofan",
    },
    rounds: { type: "count", default: 3, description: "Restarts of each node" },
    steady: {
      type: "count",
      default: 25,
      description: "Seconds of load before the rate counts as steady",
    },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
  },
});

const SECONDS = 5;
const STARTS = {
  usual: {},
  cold: { flags: ["--warm-up-ms", "0"] },
  long: { flags: ["--warm-up-ms", "10000"] },
  plain: { runtimeFlags: ["--no-turbofan"] },
} as const;

interface Stretch {
  readonly perSecond: number;
  /** The share of the nodes' CPU time spent in background threads: JIT and garbage collection. */
  readonly background: number;
}

/** The client runs in this process, so that it stays warm. */
async function load(servers: readonly Server[], seconds: number): Promise<Stretch> {
  const run = (method: "GET" | "PUT") =>
    new Load({ ...loadOn(servers, method, seconds), warmupSeconds: 0, connections: 33 }).run();
  const [allMs, mainMs] = [cpuMsOf(servers), cpuMsOf(servers, "main")];
  const [gets, puts] = await Promise.all([run("GET"), run("PUT")]);
  if (gets.failures + puts.failures > 0) throw new Error("Requests have failed");
  const background = 1 - (cpuMsOf(servers, "main") - mainMs) / (cpuMsOf(servers) - allMs);
  return { perSecond: gets.perSecond + puts.perSecond, background };
}

const backgroundIn = (stretches: readonly Stretch[]): string =>
  `${Math.round(100 * median(stretches.map(({ background }) => background)))} %`;

interface Round {
  readonly readyMs: number;
  readonly first: Stretch;
  readonly steady: Stretch;
}

/** Replaces each running server with the one from `next` that has the same data directory. */
async function restart(running: readonly Server[], next: readonly Server[]): Promise<Round> {
  const readyMs: number[] = [];
  for (const [at, server] of next.entries()) {
    await running[at]?.stop();
    readyMs.push(await server.start());
  }
  const first = await load(next, SECONDS);
  if (values.steady > SECONDS) await load(next, values.steady - SECONDS);
  return { readyMs: median(readyMs), first, steady: await load(next, SECONDS) };
}

/** Alternates between the start modes, so that machine noise affects them equally. */
async function measure(runtime: Runtime): Promise<void> {
  const ways = values.starts
    .filter((start) => runtime === "node" || start !== "plain")
    .map((start) => {
      const how = { logLevel: "error", ...STARTS[start] } as const;
      const servers = workspace.cluster(runtime, runtime, values.port, how);
      return { start, servers, rounds: [] as Round[] };
    });
  let running = workspace.cluster(runtime, runtime, values.port, { logLevel: "error" });
  await Promise.all(running.map((server) => server.start()));
  await new Load({ ...loadOn(running, "PUT", 0), isFill: true }).run();
  for (let round = 0; round < values.rounds; round++) {
    for (const { servers, rounds } of ways) {
      rounds.push(await restart(running, servers));
      running = servers;
    }
  }
  await Promise.all(running.map((server) => server.stop()));
  for (const { start, rounds } of ways) report(`${runtime}, ${start}`, rounds);
}

function report(title: string, rounds: readonly Round[]): void {
  const ratios = rounds.map(({ first, steady }) => first.perSecond / steady.perSecond);
  const both = (show: (stretches: readonly Stretch[]) => string): string =>
    (["first", "steady"] as const)
      .map((when) => show(rounds.map((round) => round[when])))
      .join(", ");
  row(
    title,
    `${(median(rounds.map(({ readyMs }) => readyMs)) / 1000).toFixed(1)} s`,
    median(ratios).toFixed(2),
    ratios.map((ratio) => ratio.toFixed(2)).join(" "),
    both((stretches) => median(stretches.map(({ perSecond }) => perSecond)).toFixed(0)),
    both(backgroundIn),
  );
}

const workspace = new Workspace();
const processors = new Processors();
row(
  "start",
  "until ready",
  `rate in the first ${SECONDS} s, to the steady one`,
  "of each round",
  "requests a second, first and steady",
  "compilers and collectors, first and steady",
);
row("---", "---", "---", "---", "---", "---");
for (const runtime of values.runtime) await measure(runtime);
console.log(`\n${processors}`);
