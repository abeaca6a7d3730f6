/**
 * The client's own processor time for a call, beside bare fetch and the client of 0.6.0, and the size of a Worker's
 * bundle. A mock node responds, so that no node competes for the processor.
 *
 *     npm run bench -- client [--runtimes node,bun,deno] [--rounds 5] [--calls 3000] [--burst 3000] [--only get]
 *
 * The three alternate in one process. A run needs a limit of about 10,000 open files, because bare fetch and the released
 * client open a connection for each call of a burst.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { clientBundle, gzippedBytes } from "../../test/support/client-bundle.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { RUNTIMES, type Runtime } from "../../test/support/harness/dev-cluster.ts";
import { RELEASE_0_6, takeReleased } from "../../test/support/harness/released-program.ts";
import type { Figures, Job } from "./caller.ts";
import { runOn } from "./on-runtime.ts";

const { runtimes, only, ...counts } = await readCommandLine({
  name: "npm run bench -- client",
  description: "The client's own processor time for a call, beside bare fetch",
  options: {
    runtimes: {
      type: "choices",
      of: RUNTIMES,
      default: "node,bun,deno",
      description: "Runtimes to measure",
    },
    rounds: { type: "count", default: 5, description: "Rounds, of which the median is shown" },
    calls: { type: "count", default: 3000, description: "Single calls in a round" },
    burst: { type: "count", default: 3000, description: "Calls at once in a burst" },
    only: {
      type: "text",
      hint: "TEXT",
      default: "",
      description: "Measures only the rows whose name contains this",
    },
  },
});

function median(figures: readonly number[] = []): number {
  return figures.toSorted((a, b) => a - b)[figures.length >> 1] ?? Number.NaN;
}

async function measure(runtime: Runtime, job: Job): Promise<void> {
  for (const [name, row] of Object.entries(await runOn<Figures>(runtime, "caller.ts", job))) {
    const bare = median(row["fetch"]);
    const released = median(row["released"]);
    const current = median(row["current"]);
    const times = [bare, released, current].map((each) => each.toFixed(0));
    const ratios = [current / bare, current / released].map((each) => each.toFixed(2));
    console.log(`| ${[runtime, name, ...times, ...ratios].join(" | ")} |`);
  }
}

const released = takeReleased(RELEASE_0_6);
if (released === null) throw new Error("Cannot take 0.6.0 from the git history: use a full clone");
const server = spawn(process.execPath, [join(import.meta.dirname, "mock-node.ts")], {
  stdio: ["pipe", "pipe", "inherit"],
});
try {
  const url = `http://127.0.0.1:${Number(String(await once(server.stdout, "data")))}`;
  console.log("Microseconds of the client's process for a call with 100 bytes, as medians.\n");
  console.log("| runtime | call | fetch | 0.6.0 | this version | to fetch | to 0.6.0 |");
  console.log("|---|---|---|---|---|---|---|");
  for (const runtime of runtimes)
    await measure(runtime, { ...counts, url, only, releasedRoot: released.root });
  const [now, before] = [join(import.meta.dirname, "../.."), released.root].map((root) =>
    gzippedBytes(clientBundle(["client.ts"], root)),
  );
  console.log(`\nA Worker's bundle has ${now} bytes gzipped, and ${before} with 0.6.0.`);
} finally {
  server.stdin.end();
  released.remove();
}
