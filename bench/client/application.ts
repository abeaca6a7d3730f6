/**
 * What one application gets from three real nodes through `createClient` with its defaults. Prints a Markdown table.
 *
 *     npm run bench -- application [--runtimes node,bun] [--rounds 5] [--calls 3000] [--burst 3000]
 *
 * The application is one process, on the same runtime as the nodes, and its client has the addresses of all three. It
 * calls one at a time, from 16 callers, and in a burst that begins all its calls at once. Values have 100 bytes, and each
 * get checks its value. Bare sockets warm the nodes up, and a first round of each row the client. A call's time includes
 * its wait inside the client, and its retries. Exits with 1 if a call fails.
 */
import process from "node:process";
import { readCommandLine } from "../../test/support/command-line.ts";
import { prepareKeys } from "../bulk/batch-rate.ts";
import { whole } from "../bulk/comparison.ts";
import { gyre } from "../peers-stores.ts";
import { runLoad, Workspace } from "../servers.ts";
import { ms } from "../table.ts";
import { loadOn, row } from "../usual.ts";
import type { Figures, Job } from "./application-child.ts";
import { runOn } from "./on-runtime.ts";

const { runtimes, warmup, port, ...counts } = await readCommandLine({
  name: "npm run bench -- application",
  description: "Gets and puts of one application through the default client, on three nodes",
  options: {
    runtimes: {
      type: "choices",
      of: ["node", "bun"],
      default: "node,bun",
      description: "Runtimes of the nodes and the application",
    },
    rounds: { type: "count", default: 5, description: "Measurements of each row" },
    calls: { type: "count", default: 3000, description: "Single calls in a round" },
    burst: { type: "count", default: 3000, description: "Calls at once in a burst" },
    warmup: {
      type: "count",
      default: 15,
      description: "Seconds of puts, and of gets, for the nodes",
    },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
  },
});

const keys = Math.max(counts.calls, counts.burst);
let failures = 0;
console.log(`Values have 100 bytes, and a burst has ${whole(counts.burst)} calls.\n`);
row("", "call", "a second", "median", "p99", "failed");
row("---", "---", "---", "---", "---", "---");
for (const runtime of runtimes) {
  const workspace = new Workspace();
  const { title, servers } = gyre(workspace, runtime, port);
  await Promise.all(servers.map((server) => server.start()));
  await prepareKeys(servers, keys);
  for (const method of ["PUT", "GET"] as const)
    await runLoad({ ...loadOn(servers, method, warmup), warmupSeconds: 0, keys });
  const job: Job = { ...counts, endpoints: servers.map((each) => `http://127.0.0.1:${each.port}`) };
  const rows = await runOn<Figures[]>(runtime, "application-child.ts", job);
  for (const { name, perSecond, p50Ms, p99Ms, failed } of rows) {
    row(title, name, whole(perSecond), ms(p50Ms), ms(p99Ms), failed);
    failures += failed;
  }
  await Promise.all(servers.map((server) => server.kill()));
  workspace.remove();
}
process.exit(failures === 0 ? 0 : 1);
