/**
 * How fast nodes are that have just started. Three of them are restarted one after the other, without load. Then half of the connections
 * put and half of them get: for five seconds at once, and for five more when the load has lasted.
 *
 *     npm run bench:start [-- --runtime node,bun] [--rounds 3] [--starts usual,cold,long]
 */
import { readCommandLine } from "../test/support/command-line.ts";
import { Load } from "./load.ts";
import { type Server, Workspace } from "./servers.ts";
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
      of: ["usual", "cold", "long"],
      default: "usual,cold",
      description: "cold is with --warm-up-ms 0, long with 10000",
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
const FLAGS = { usual: [], cold: ["--warm-up-ms", "0"], long: ["--warm-up-ms", "10000"] };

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

const workspace = new Workspace();
row(
  "start",
  "until ready",
  `rate in the first ${SECONDS} s, to the steady one`,
  "of each round",
  "compilers and collectors, first and steady",
);
row("---", "---", "---", "---", "---");
for (const runtime of values.runtime) {
  for (const start of values.starts) {
    const flags = FLAGS[start];
    const servers = workspace.cluster(runtime, runtime + start, values.port, {
      logLevel: "error",
      flags,
    });
    await Promise.all(servers.map((server) => server.start()));
    await new Load({ ...loadOn(servers, "PUT", 0), isFill: true }).run();
    const readyMs: number[] = [];
    const firsts: Stretch[] = [];
    const steadies: Stretch[] = [];
    while (steadies.length < values.rounds) {
      for (const server of servers) {
        await server.stop();
        readyMs.push(await server.start());
      }
      firsts.push(await load(servers, SECONDS));
      if (values.steady > SECONDS) await load(servers, values.steady - SECONDS);
      steadies.push(await load(servers, SECONDS));
    }
    const ratios = firsts.map(({ perSecond }, i) => perSecond / (steadies[i]?.perSecond ?? 0));
    const each = ratios.map((ratio) => ratio.toFixed(2)).join(" ");
    row(
      `${runtime}, ${start}`,
      `${(median(readyMs) / 1000).toFixed(1)} s`,
      median(ratios).toFixed(2),
      each,
      `${besideIn(firsts)}, ${besideIn(steadies)}`,
    );
    await Promise.all(servers.map((server) => server.stop()));
  }
}
