/**
 * What an application's everyday work costs. Prints two Markdown tables.
 *
 *     npm run bench -- everyday [--only request,calls] [--rtt 80]
 *
 * `request` is the authenticated request of docs/examples/app/, on three regions with a node in each. The nodes delay their
 * messages to other regions by half of `--rtt` each way. The application runs in this process, in each region in turn.
 * `calls` has the client's calls for such work beside the calls that they are made of, on three nodes without a delay.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { createClient } from "../../src/client/client.ts";
import { NO_WARM_UP } from "../../test/campaigns/campaign.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { loadExample } from "../../test/support/example-app.ts";
import { bundledCommand } from "../../test/support/harness/dev-cluster.ts";
import { ServeCluster } from "../../test/support/harness/serve-cluster.ts";
import { median, row } from "../usual.ts";
import { prepareCalls, timeCall } from "./calls.ts";

const REGIONS = ["eu", "us", "ap"];
const GROUPS = ["request", "calls"] as const;
const CALLERS = [1, 256];
/** Before the next region's turn. An atomic key that was written within a second may keep its writer, in any region. */
const PAUSE_MS = 1_500;
const CASES = [
  { title: "a `local` limiter", limiter: "local", isMixed: false },
  { title: "a `fixed` limiter", limiter: "fixed", isMixed: false },
  {
    title: "a `fixed` limiter, each request from the next region",
    limiter: "fixed",
    isMixed: true,
  },
] as const;

const values = await readCommandLine({
  name: "npm run bench -- everyday",
  description: "The example application's request, and the client's calls for it",
  options: {
    only: { type: "choices", of: GROUPS, default: GROUPS.join(), description: "Tables to measure" },
    rtt: { type: "count", default: 80, description: "Round-trip time between regions, in ms" },
    requests: { type: "count", default: 21, description: "Requests from each region" },
    seconds: { type: "count", default: 3, description: "How long each call is measured" },
  },
});

async function withCluster(
  rttMs: number,
  measure: (cluster: ServeCluster) => Promise<void>,
): Promise<void> {
  const cluster = new ServeCluster({
    nodes: REGIONS.length,
    regions: REGIONS,
    program: () => bundledCommand("node"),
    wanDelayMs: Math.round(rttMs / 2),
    flags: NO_WARM_UP,
  });
  try {
    await cluster.start();
    await measure(cluster);
    console.log();
  } finally {
    await cluster.close();
  }
}

function printHead(caption: string, columns: readonly string[]): void {
  console.log(`${caption}\n`);
  row("", ...columns);
  row("---", ...columns.map(() => "---"));
}

async function measureRequest(cluster: ServeCluster): Promise<void> {
  const directory = join(cluster.directory, "example");
  mkdirSync(directory);
  const example = await loadExample(directory);
  const urls = cluster.nodes.map(({ url }) => url);
  const clientAt = (region: number) =>
    createClient({ endpoints: cluster.node(region).url, namespace: "board" });
  await example.setUp(createClient({ endpoints: urls }));
  printHead(
    `An authenticated request, in round trips of ${values.rtt} ms: the median, and in brackets the worst.`,
    REGIONS.map((region) => `from ${region}`),
  );
  const clients = REGIONS.map((_, region) => clientAt(region));
  for (const [index, { title, limiter, isMixed }] of CASES.entries()) {
    const cookie = await example.signUp(clientAt(0), `tenant${index}`);
    const runs = clients.map((gyre) => ({ gyre, trips: [] as number[] }));
    const mixed = Array.from({ length: values.requests }, () => runs).flat();
    const order = isMixed ? mixed : runs.flatMap((run) => mixed.filter((each) => each === run));
    for (const { gyre, trips } of order) {
      if (!isMixed && trips.length === 0) await setTimeout(PAUSE_MS);
      const startMs = performance.now();
      await example.request(gyre, cookie, limiter);
      trips.push((performance.now() - startMs) / values.rtt);
    }
    row(
      title,
      ...runs.map(({ trips }) => `${median(trips).toFixed(1)} (${Math.max(...trips).toFixed(1)})`),
    );
  }
}

async function measureCalls(cluster: ServeCluster): Promise<void> {
  const client = createClient({ endpoints: cluster.nodes.map(({ url }) => url) });
  const calls = Object.entries(await prepareCalls(client, Math.max(...CALLERS)));
  // Unmeasured, so that the first rows do not pay for compiling the code.
  for (const [, call] of calls) await timeCall(call, 16, values.seconds / 3);
  printHead(
    "Calls a second, and in brackets the median time of one.",
    CALLERS.map((callers) => `${callers} at once`),
  );
  for (const [title, call] of calls) {
    const cells: string[] = [];
    for (const callers of CALLERS) {
      const { perSecond, medianMs } = await timeCall(call, callers, values.seconds);
      cells.push(`${Math.round(perSecond)} (${medianMs.toFixed(2)} ms)`);
    }
    row(title, ...cells);
  }
}

if (values.only.includes("request")) await withCluster(values.rtt, measureRequest);
if (values.only.includes("calls")) await withCluster(0, measureCalls);
