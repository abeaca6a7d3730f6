/**
 * What is written by hand where a library does the same, against that library. For each such part there are three nodes on Node in which
 * the library has taken its place (libraries/). All clusters get the same load, in turns so short that a slow second hits every one.
 *
 *     npm run bench:libraries [-- --rounds 20]
 */
import { readCommandLine } from "../test/support/command-line.ts";
import { Load } from "./load.ts";
import { type Server, Workspace } from "./servers.ts";
import { loadOn, median, row } from "./usual.ts";

const { rounds, warmup, port } = await readCommandLine({
  name: "npm run bench:libraries --",
  description: "Parts that are written by hand against the libraries that do the same",
  options: {
    rounds: { type: "count", default: 20, description: "Turns of each" },
    warmup: { type: "count", default: 8, description: "Seconds of load before the first of each" },
    port: { type: "count", default: 7500, description: "The first of 100 that are used" },
  },
});

const TURN_SECONDS = 0.3;
const PARTS = {
  "short-way": "the short way for clients, to node:http",
  "listen-peer": "the listener for peers, to node:http",
  "msgpack-reader": "the reader of MessagePack, to @msgpack/msgpack",
};

/** For each cluster but the first: how many times its rate the first one has. */
async function gains(clusters: readonly Server[][], method: "GET" | "PUT"): Promise<number[]> {
  const turn = async (seconds: number): Promise<number[]> => {
    const rates: number[] = [];
    for (const servers of clusters) {
      const load = new Load({ ...loadOn(servers, method, seconds), warmupSeconds: 0.1 });
      const { perSecond, failures } = await load.run();
      if (failures > 0) throw new Error(`${failures} requests have failed`);
      rates.push(perSecond);
    }
    return rates;
  };
  await turn(warmup);
  const turns: number[][] = [];
  while (turns.length < rounds) turns.push(await turn(TURN_SECONDS));
  return clusters
    .slice(1)
    .map((_, i) => median(turns.map(([ours = 0, ...others]) => ours / (others[i] ?? 0))));
}

const workspace = new Workspace();
const clusters = ["nothing", ...Object.keys(PARTS)].map((part, i) =>
  workspace.cluster("node", part, port + 5 * i, {
    logLevel: "error",
    runtimeFlags: ["--import", new URL(`libraries/swap.ts?${part}`, import.meta.url).href],
  }),
);
for (const servers of clusters) {
  await Promise.all(servers.map((server) => server.start()));
  await new Load({ ...loadOn(servers, "PUT", 0), isFill: true }).run();
}
const puts = await gains(clusters, "PUT");
const gets = await gains(clusters, "GET");
row("requests a second with", "puts", "gets");
row("---", "---", "---");
for (const [i, title] of Object.values(PARTS).entries()) {
  row(title, (puts[i] ?? 0).toFixed(2), (gets[i] ?? 0).toFixed(2));
}
await Promise.all(clusters.flat().map((server) => server.kill()));
