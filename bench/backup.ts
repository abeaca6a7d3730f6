/**
 * Measures the duration of a node's backup, and the slowest get and put during it and in as much time without one.
 *
 *   npm run bench -- backup [--runtime node|bun|deno] [--mebibytes 1024] [--directory DIR]
 *
 * Fails if a request fails, or if the backup cannot be restored and verified.
 */
import { execFile } from "node:child_process";
import { randomBytes, randomInt } from "node:crypto";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { createSystemHasher } from "../runtimes/system/system-hasher.ts";
import { NO_WARM_UP } from "../test/campaigns/campaign.ts";
import { askLightly } from "../test/campaigns/light-request.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { openTestDirectory } from "../test/support/data-directories.ts";
import { gyreCommand } from "../test/support/harness/dev-cluster.ts";
import { ServeCluster } from "../test/support/harness/serve-cluster.ts";
import { systemDriver } from "../test/support/sqlite-drivers.ts";
import { storeOver } from "../test/support/store-bench.ts";

const ROW = "x".repeat(64 * 1024);
const ROWS_PER_COMMIT = 64;
const VALUE = randomBytes(1024);
const READ_KEY = "read";
const PAUSE_MS = 20;

const { runtime, mebibytes, directory } = await readCommandLine({
  name: "npm run bench -- backup",
  description: "Duration of a backup, and the longest stall during it",
  options: {
    runtime: {
      type: "choice",
      of: ["node", "bun", "deno"],
      default: "node",
      description: "Runtime of the node and its commands",
    },
    mebibytes: { type: "count", default: 1024, description: "Size of the database" },
    directory: { type: "text", hint: "DIR", description: "A directory on the disk to measure" },
  },
});
if (directory !== undefined) process.env["TMPDIR"] = directory;
const rows = Math.ceil((mebibytes * 2 ** 20) / ROW.length);
// A stall should be measured, and not end in a timeout.
const flags = ["--request-timeout-ms", "40000", ...NO_WARM_UP];
const cluster = new ServeCluster({ nodes: 1, regions: ["eu"], runtime, flags });

/** Writes the rows while the node is stopped, which is many times faster than through its API. */
async function fill(): Promise<void> {
  await cluster.node(0).stop();
  const opened = openTestDirectory(await systemDriver(), cluster.dataOf(0));
  const { store, clock, write } = storeOver(await createSystemHasher(), opened.disk);
  for (let row = 0; row < rows; row++) {
    write(`key-${row}`, ROW);
    if (row % ROWS_PER_COMMIT === 0) clock.endTurn();
  }
  clock.endTurn();
  store.close();
  opened.close();
  await cluster.restart(0);
  await cluster.untilAllUp();
}

/** A get, or with `value` a put. Returns its duration in ms. */
async function timeRequest(key: string, value?: Buffer): Promise<number> {
  const sentMs = performance.now();
  const { status, body } = await askLightly(`${cluster.node(0).url}/v1/kv/default/${key}`, value);
  const isRight = value === undefined ? status === 200 && body.equals(VALUE) : status === 204;
  if (!isRight) throw new Error(`${key}: status ${status}, ${body.length} bytes`);
  return performance.now() - sentMs;
}

/** Sends one get and one put at a time until `work` has ended. The puts change pages all over the file. */
async function measureDuring(work: Promise<unknown>): Promise<string> {
  let isOver = false;
  const repeat = async (name: string, request: () => Promise<number>): Promise<string> => {
    let count = 0;
    let slowestMs = 0;
    for (; !isOver; count++) {
      slowestMs = Math.max(slowestMs, await request());
      await pause(PAUSE_MS);
    }
    return `slowest of ${count} ${name} ${slowestMs.toFixed(0)} ms`;
  };
  const end = (): void => {
    isOver = true;
  };
  const [gets, puts] = await Promise.all([
    repeat("gets", () => timeRequest(READ_KEY)),
    repeat("puts", () => timeRequest(`key-${randomInt(rows)}-put`, VALUE)),
    work.finally(end),
  ]);
  return `${gets}, ${puts}`;
}

async function gyre(...args: string[]): Promise<string> {
  const [command, ...prefix] = gyreCommand(runtime);
  return (await promisify(execFile)(command, [...prefix, ...args])).stdout;
}

try {
  await cluster.start();
  await fill();
  await timeRequest(READ_KEY, VALUE);
  const beganMs = performance.now();
  const backup = gyre("backup", "--url", cluster.node(0).url, "--json");
  const during = await measureDuring(backup);
  const tookMs = performance.now() - beganMs;
  console.log(`backup of ${mebibytes} MiB on ${runtime}  ${tookMs.toFixed(0)} ms`);
  console.log(`during the backup  ${during}`);
  const made = JSON.parse(await backup) as { path: string; rows: number };
  if (made.rows <= rows) throw new Error(`The backup has only ${made.rows} rows`);
  console.log(`without a backup   ${await measureDuring(pause(tookMs))}`);
  const restored = `${cluster.directory}/restored`;
  await gyre("restore", made.path, "--data", restored);
  await gyre("verify", restored);
  console.log("the backup restores, and is sound");
} finally {
  await cluster.close();
}
