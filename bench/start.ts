/**
 * How fast nodes are that have just started. Three of them are restarted one after the other, without load. Then half of the connections
 * put and half of them get: for five seconds at once, and for five more when the load has lasted.
 *
 *     npm run bench:start [-- --runtime node,bun] [--rounds 3] [--starts usual,cold]
 */
import { readCommandLine } from "../test/support/command-line.ts";
import { Load } from "./load.ts";
import { type Server, Workspace } from "./servers.ts";
import { loadOn, median, row } from "./usual.ts";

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
      of: ["usual", "cold"],
      default: "usual,cold",
      description: "cold is with --warm-up-ms 0",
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

/** The client stays in this process, so that it is not the one that is cold. */
async function rateOf(servers: readonly Server[], warmupSeconds: number): Promise<number> {
  const run = (method: "GET" | "PUT") =>
    new Load({ ...loadOn(servers, method, SECONDS), warmupSeconds, connections: 33 }).run();
  const [gets, puts] = await Promise.all([run("GET"), run("PUT")]);
  if (gets.failures + puts.failures > 0) throw new Error("Requests have failed");
  return gets.perSecond + puts.perSecond;
}

const workspace = new Workspace();
row("start", "until ready", `rate in the first ${SECONDS} s, to the steady one`, "of each round");
row("---", "---", "---", "---");
for (const runtime of values.runtime) {
  for (const start of values.starts) {
    const flags = start === "cold" ? ["--warm-up-ms", "0"] : [];
    const servers = workspace.cluster(runtime, runtime + start, values.port, {
      logLevel: "error",
      flags,
    });
    await Promise.all(servers.map((server) => server.start()));
    await new Load({ ...loadOn(servers, "PUT", 0), isFill: true }).run();
    const readyMs: number[] = [];
    const ratios: number[] = [];
    while (ratios.length < values.rounds) {
      for (const server of servers) {
        await server.stop();
        readyMs.push(await server.start());
      }
      const first = await rateOf(servers, 0);
      ratios.push(first / (await rateOf(servers, Math.max(0, values.steady - SECONDS))));
    }
    const each = ratios.map((ratio) => ratio.toFixed(2)).join(" ");
    row(
      `${runtime}, ${start}`,
      `${(median(readyMs) / 1000).toFixed(1)} s`,
      median(ratios).toFixed(2),
      each,
    );
    await Promise.all(servers.map((server) => server.stop()));
  }
}
