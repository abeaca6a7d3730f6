/**
 * Compares the processor time and the memory that large values cost with those of a release, which may run on another
 * Node. Both are loaded at the same time, so that a change in the machine's speed affects them alike.
 *
 *     npm run bench -- value-costs [--released 0.8.0] [--released-node PATH] [--nodes 1,3]
 */
import { bundleOf } from "../scripts/build/cached-bundle.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { takeReleased } from "../test/support/harness/released-program.ts";
import { COMMITS } from "../test/support/harness/versions.ts";
import type { LoadOptions } from "./load.ts";
import { runLoad, type Server, Workspace } from "./servers.ts";
import { loadOn, median, row } from "./usual.ts";

const values = await readCommandLine({
  name: "npm run bench -- value-costs",
  description: "Processor time and memory for values of 64 KB and 1 MiB, beside a release",
  options: {
    released: {
      type: "text",
      hint: "VERSION",
      default: Object.keys(COMMITS).at(-1) ?? "",
      description: "The release to compare with",
    },
    "released-node": {
      type: "text",
      hint: "PATH",
      default: process.execPath,
      description: "The Node on which the release runs",
    },
    nodes: { type: "choices", of: ["1", "3"], default: "1,3", description: "Sizes of the cluster" },
    rounds: { type: "count", default: 5, description: "Measurements of each request" },
    seconds: { type: "count", default: 8, description: "Length of a measurement" },
    port: { type: "count", default: 7500, description: "First of the 200 ports used" },
  },
});

const SIZES = { "64 KB": 64_000, "1 MiB": 1 << 20 } as const;
const KEYS = 64;
const CONNECTIONS = 6;

type Request = Pick<LoadOptions, "method" | "bodyBytes">;

/** The processor time of all servers for one request, in microseconds. */
async function costUs(servers: readonly Server[], request: Request): Promise<number> {
  const spentMs = (): number => servers.reduce((sum, server) => sum + server.cpuMs(), 0);
  const beforeMs = spentMs();
  const { succeeded, failures } = await runLoad({
    ...loadOn(servers, request.method, values.seconds),
    ...request,
    keys: KEYS,
    connections: CONNECTIONS,
    warmupSeconds: 0,
  });
  if (failures > 0) throw new Error(`Cannot measure: ${failures} requests have failed`);
  return (1_000 * (spentMs() - beforeMs)) / succeeded;
}

async function fill(servers: readonly Server[], bodyBytes: number): Promise<void> {
  const load = { ...loadOn(servers, "PUT", 0), bodyBytes, keys: KEYS, connections: CONNECTIONS };
  await runLoad({ ...load, isFill: true });
}

function peakMiB(servers: readonly Server[]): number {
  return Math.max(...servers.map((server) => server.residentMiB("VmHWM")));
}

async function compare(
  title: string,
  [today, before]: readonly [readonly Server[], readonly Server[]],
  request: Request,
): Promise<void> {
  const measure = (): Promise<[number, number]> =>
    Promise.all([costUs(today, request), costUs(before, request)]);
  // The compilers' work falls into this round.
  await measure();
  const rounds: [number, number][] = [];
  while (rounds.length < values.rounds) rounds.push(await measure());
  const ratios = rounds.map(([todayUs, beforeUs]) => todayUs / beforeUs);
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  row(
    title,
    today.length,
    `${Math.round(median(rounds.map(([todayUs]) => todayUs)))} us`,
    `${median(ratios).toFixed(2)} (${range})`,
    `${peakMiB(today)} MiB`,
    `${peakMiB(before)} MiB`,
  );
}

const released = takeReleased(values.released);
if (released === null) throw new Error(`Cannot take ${values.released} from the git history`);
const ofRelease = { entry: bundleOf("node", released.root), executable: values["released-node"] };
released.remove();

const workspace = new Workspace();
row(
  "request",
  "nodes",
  "processor time",
  "relative to the release",
  "peak memory",
  "of the release",
);
row("---", "---", "---", "---", "---", "---");
for (const nodes of values.nodes) {
  for (const [size, bodyBytes] of Object.entries(SIZES)) {
    const serversOf = (side: string, port: number, overrides = {}): Server[] => {
      const name = `${side}-${nodes}-${bodyBytes}`;
      return nodes === "1"
        ? [workspace.node("node", name, port, overrides)]
        : workspace.cluster("node", name, port, overrides);
    };
    const sides = [
      serversOf("today", values.port),
      serversOf("released", values.port + 100, ofRelease),
    ] as const;
    await Promise.all(sides.flat().map((server) => server.start()));
    await Promise.all(sides.map((servers) => fill(servers, bodyBytes)));
    await compare(`get, ${size}`, sides, { method: "GET", bodyBytes });
    await compare(`put, ${size}`, sides, { method: "PUT", bodyBytes });
    await Promise.all(sides.flat().map((server) => server.kill()));
  }
}
workspace.remove();
