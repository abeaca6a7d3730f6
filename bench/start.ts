/**
 * How fast nodes are that have just started. Three of them are restarted one after the other, without load. Then half of the connections
 * put and half of them get: for five seconds at once, and for five more when the load has lasted.
 *
 *     npm run bench:start [-- --runtime node,bun] [--rounds 3] [--starts usual,cold,long,plain]
 */
import { readCommandLine } from "../test/support/command-line.ts";
import { Processors } from "../test/support/processors.ts";
import { Load } from "./load.ts";
import { type Runtime, type Server, Workspace } from "./servers.ts";
import { cpuMsOf, loadOn, median, row } from "./usual.ts";

const values = await readCommandLine({
  name: "npm run bench:start --",
  description: "The rate of three nodes in their first seconds, to their steady one",
  options: {
    runtime: {
      type: "choices",
      of: ["node", "bun"],
      default: "node,bun",
      description: "Of the nodes",
    },
    starts: {
      type: "choices",
      of: ["usual", "cold", "long", "plain"],
      default: "usual,cold",
      description:
        "cold is with --warm-up-ms 0, long with 10000, plain is Node without its last compiler",
    },
    rounds: { type: "count", default: 3, description: "Restarts of each node" },
    steady: {
      type: "count",
      default: 25,
      description: "Seconds of load before the rate counts as steady",
    },
    port: { type: "count", default: 7500, description: "The first of 100 that are used" },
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
  /** The part of the nodes' processor time that their threads took which compile and collect garbage. */
  readonly beside: number;
}

/** The client stays in this process, so that it is not the one that is cold. */
async function load(servers: readonly Server[], seconds: number): Promise<Stretch> {
  const run = (method: "GET" | "PUT") =>
    new Load({ ...loadOn(servers, method, seconds), warmupSeconds: 0, connections: 33 }).run();
  const [allMs, mainMs] = [cpuMsOf(servers), cpuMsOf(servers, "main")];
  const [gets, puts] = await Promise.all([run("GET"), run("PUT")]);
  if (gets.failures + puts.failures > 0) throw new Error("Requests have failed");
  const beside = 1 - (cpuMsOf(servers, "main") - mainMs) / (cpuMsOf(servers) - allMs);
  return { perSecond: gets.perSecond + puts.perSecond, beside };
}

const besideIn = (stretches: readonly Stretch[]): string =>
  `${Math.round(100 * median(stretches.map(({ beside }) => beside)))} %`;

interface Round {
  readonly readyMs: number;
  readonly first: Stretch;
  readonly steady: Stretch;
}

/** Each of the running servers makes way for one of the next, which has its directory. */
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

/** The ways to start take turns, so that a slow minute hits every one. */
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
    both(besideIn),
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
