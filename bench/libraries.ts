/**
 * Compares hand-written components with libraries that do the same job. For each component, a three-node cluster on
 * Node runs with the library swapped in (libraries/). The clusters get the same load in short alternating runs, so that
 * machine noise affects them equally.
 *
 *     npm run bench:libraries [-- --rounds 20]
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { readCommandLine } from "../test/support/command-line.ts";
import { Load } from "./load.ts";
import { type Server, Workspace } from "./servers.ts";
import { loadOn, median, row } from "./usual.ts";

const { rounds, warmup, port } = await readCommandLine({
  name: "npm run bench:libraries --",
  description: "Hand-written components compared with libraries",
  options: {
    rounds: { type: "count", default: 20, description: "Runs per cluster" },
    warmup: { type: "count", default: 8, description: "Seconds of warm-up per cluster" },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
  },
});

const RUN_SECONDS = 0.3;
const PARTS = {
  "fast-path": "the HTTP fast path, to node:http",
  "listen-peer": "the listener for peers, to node:http",
  "msgpack-reader": "the reader of MessagePack, to @msgpack/msgpack",
};

/** The first cluster's throughput divided by that of each other cluster. */
async function gains(clusters: readonly Server[][], method: "GET" | "PUT"): Promise<number[]> {
  const runRound = async (seconds: number): Promise<number[]> => {
    const rates: number[] = [];
    for (const servers of clusters) {
      const load = new Load({ ...loadOn(servers, method, seconds), warmupSeconds: 0.1 });
      const { perSecond, failures } = await load.run();
      if (failures > 0) throw new Error(`${failures} requests have failed`);
      rates.push(perSecond);
    }
    return rates;
  };
  await runRound(warmup);
  const results: number[][] = [];
  while (results.length < rounds) results.push(await runRound(RUN_SECONDS));
  return clusters
    .slice(1)
    .map((_, i) => median(results.map(([ours = 0, ...others]) => ours / (others[i] ?? 0))));
}

const workspace = new Workspace();
const clusters: Server[][] = [];
for (const [i, part] of ["nothing", ...Object.keys(PARTS)].entries()) {
  const proof = join(workspace.path, `${part}-swapped`);
  const swap = new URL(
    `libraries/swap.ts?${new URLSearchParams({ part, proof })}`,
    import.meta.url,
  );
  const servers = workspace.cluster("node", part, port + 5 * i, {
    logLevel: "error",
    // A bundle has no modules to swap.
    root: fileURLToPath(new URL("../", import.meta.url)),
    runtimeFlags: ["--import", swap.href],
  });
  await Promise.all(servers.map((server) => server.start()));
  if (part in PARTS && !existsSync(proof)) throw new Error(`The nodes did not import ${part}.ts`);
  await new Load({ ...loadOn(servers, "PUT", 0), isFill: true }).run();
  clusters.push(servers);
}
const puts = await gains(clusters, "PUT");
const gets = await gains(clusters, "GET");
row("requests a second with", "puts", "gets");
row("---", "---", "---");
for (const [i, title] of Object.values(PARTS).entries()) {
  row(title, (puts[i] ?? 0).toFixed(2), (gets[i] ?? 0).toFixed(2));
}
await Promise.all(clusters.flat().map((server) => server.kill()));
