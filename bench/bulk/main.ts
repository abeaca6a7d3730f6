/**
 * Bulk work on three nodes without delay. Each row is a ratio of two measurements of the same cluster, because absolute
 * rates do not carry over between machines. Prints a Markdown table.
 *
 *     npm run bench -- bulk [--runtime bun] [--only puts,gets]
 *
 * - `puts`, `gets`: keys a second in JSON batches of 1,000, two in flight for each node, to single requests on 64
 *   connections. Both use the same 10,000 keys, and alternate.
 * - `coalescing`: calls a second of 256 callers that share one client, with coalescing to without. The client runs in
 *   this process, and uses the first node.
 * - `import`: the p99 of 300 small requests a second while `gyre import` runs, to the p99 before it.
 * - `copy`: the rate at which a fourth node receives rows, from the order to join until the cluster has settled, to the
 *   rate at which batches wrote them.
 *
 * The goals are ratios of at least 3 for batches and coalescing, at most 5 for the import, and at least 1 for the copy.
 */
import process from "node:process";
import { readCommandLine } from "../../test/support/command-line.ts";
import { Workspace } from "../servers.ts";
import { row } from "../usual.ts";
import { batchesToSingles } from "./batch-rate.ts";
import { besideImport } from "./beside-import.ts";
import { coalescingToPlain } from "./coalescing.ts";
import type { Bench, Comparison } from "./comparison.ts";
import { copyToBatches } from "./copy-rate.ts";

const ROWS = {
  puts: (bench) => batchesToSingles(bench, "put"),
  gets: (bench) => batchesToSingles(bench, "get"),
  coalescing: coalescingToPlain,
  import: besideImport,
  copy: copyToBatches,
} satisfies Record<string, (bench: Bench) => Promise<Comparison>>;
const NAMES = Object.keys(ROWS) as (keyof typeof ROWS)[];

const { only, runtime, port, ...sizes } = await readCommandLine({
  name: "npm run bench -- bulk",
  description: "Batches, imports and rebalancing on three nodes, as ratios",
  options: {
    only: { type: "choices", of: NAMES, default: NAMES.join(), description: "Rows to measure" },
    runtime: {
      type: "choice",
      of: ["node", "bun"],
      default: "node",
      description: "Gyre's runtime",
    },
    seconds: { type: "count", default: 2, description: "Length of each measurement" },
    rounds: {
      type: "count",
      default: 3,
      description: "Measurements of each side, after a warm-up",
    },
    warmup: {
      type: "count",
      default: 16,
      description: "Seconds of single requests before `puts` and `gets`",
    },
    keys: { type: "count", default: 100_000, description: "Keys in the cluster that grows" },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
  },
});

row(`on ${runtime === "node" ? "Node" : "Bun"}`, "measured", "ratio", "goal", "failed");
row("---", "---", "---", "---", "---");
for (const name of only) {
  // A new cluster for each row, so that a row measures the same alone as among the others.
  const workspace = new Workspace();
  const member = (index: number) =>
    workspace.member(runtime, { name, port, founders: 3 }, index, { logLevel: "error" });
  const servers = [0, 1, 2].map(member);
  await Promise.all(servers.map((server) => server.start()));
  const found = await ROWS[name]({ ...sizes, servers, member, directory: workspace.path });
  row(found.title, found.measured, found.ratio.toFixed(2), found.goal, found.failed);
  await Promise.all(servers.map((server) => server.kill()));
  workspace.remove();
}
process.exit(0);
