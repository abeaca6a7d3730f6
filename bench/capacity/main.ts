/**
 * Three nodes with one million and with ten million keys, through every operation that handles all rows. Prints each
 * row of a Markdown table as its phase ends. Exits with 1 for wrong data or a broken limit (report.ts).
 *
 *     npm run bench -- capacity [--keys 100000] [--times 1] [--only rebuild,add] [--runtime bun] [--filled DIR]
 *
 * Three nodes without clients hold `--keys` values of 200 bytes, and then `--times` as many. The rows are written
 * straight into the files, in key order. docs/reference/capacity.md says what each phase times. `cold` and `far` run
 * only at the smaller size. A run needs Linux, a C compiler for `cold`, and 3 KB for each key in TMPDIR.
 *
 * Processor time and bytes written (to files, and on Node also to sockets) are those of all nodes and the command.
 * Stalls of the event loop count once a node listens. Every row in the files is compared with the original: on a
 * rebuilt node at once, and on all nodes after their last phase.
 *
 * The run fails for a wrong, missing or extra copy, a node above 600 MiB, a stall of a second, or a running node that
 * is suspected. It also fails if a row takes more than twice the processor time at the larger size, or if `far` has
 * less than half the rate of `rebuild`.
 */
import { existsSync, mkdirSync, rmSync, statfsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../../test/support/command-line.ts";
import { SlowDisk } from "../cold/slow-disk.ts";
import { runCommand, Workspace } from "../servers.ts";
import { row } from "../usual.ts";
import { Cluster, type Setup } from "./cluster.ts";
import type { Comparison } from "./compare.ts";
import { succeeded, Template, VALUE_BYTES } from "./files.ts";
import { backUp, cleanUp, copyToFourth, rebuild, restart, restore } from "./phases.ts";
import { brokenLimits, cellsOf, type Figures, type Result, TITLES } from "./report.ts";

const AT_EACH_SIZE = ["rebuild", "restart", "backup", "add", "restore"] as const;
const PHASES = [...AT_EACH_SIZE, "cold", "far"] as const;
type Phases = readonly (typeof PHASES)[number][];
const FAR_ROUND_TRIP_MS = 200;
/** A key's share of one database or backup, with a margin. */
const FILE_BYTES_PER_KEY = 480;
const DATABASES_MAX = 4;

const values = await readCommandLine({
  name: "npm run bench -- capacity",
  description: "Rebuild, restart, backup, rebalance and restore with millions of keys",
  options: {
    keys: {
      type: "count",
      default: 1_000_000,
      min: 100,
      description: `The smaller size, in values of ${VALUE_BYTES} bytes`,
    },
    times: {
      type: "count",
      default: 10,
      description: "The larger size, as a multiple. 1 omits it",
    },
    only: {
      type: "choices",
      of: PHASES,
      default: PHASES.join(),
      description: "Phases. restore includes backup unless one was kept, and far includes rebuild",
    },
    runtime: {
      type: "choice",
      of: ["node", "bun"],
      default: "node",
      description: "The nodes' runtime",
    },
    filled: {
      type: "text",
      hint: "DIR",
      description: "Keep the filled databases and their backups here, and reuse them",
    },
    port: { type: "count", default: 7900, description: "First of the 100 ports used" },
  },
});

const results: Result[] = [];
const failures: string[] = [];

function report(phase: string, keys: number, figures: Figures): void {
  const result = { ...figures, phase, keys };
  row(...cellsOf(result));
  const broken = brokenLimits(result, results);
  for (const text of broken) console.error(`  ${text}`);
  failures.push(...broken);
  results.push(result);
}

/** Reports the work between the phases on stderr. */
async function step(done: string, work: Promise<unknown>): Promise<void> {
  const beganMs = performance.now();
  await work;
  console.error(`  ${done} in ${((performance.now() - beganMs) / 1000).toFixed(1)} s`);
}

function requireSpace(folder: string, rows: number): void {
  const { bavail, bsize } = statfsSync(folder);
  const [neededGB, freeGB] = [(rows * FILE_BYTES_PER_KEY) / 1e9, (bavail * bsize) / 1e9];
  if (neededGB <= freeGB) return;
  console.error(
    `Cannot write ${neededGB.toFixed(1)} GB to ${folder}: ${freeGB.toFixed(1)} GB are free.`,
  );
  console.error("Lower --keys or --times, or choose another disk with TMPDIR and --filled.");
  process.exit(2);
}

/** Returns the cluster stopped. */
async function filledCluster(template: Template, setup: Setup): Promise<Cluster> {
  const cluster = new Cluster(setup);
  const form = async (): Promise<void> => {
    await cluster.start();
    await cluster.settle();
    await cluster.stop();
  };
  await Promise.all([form(), step(`prepared ${template.keys} keys`, template.write())]);
  await step(
    "filled the nodes",
    template.install(cluster.members.map(({ directory }) => directory)),
  );
  return cluster;
}

async function verifyAndRemove(
  cluster: Cluster,
  template: Template,
  equal: Comparison["equal"],
): Promise<void> {
  await cluster.stop();
  const files = cluster.members.map(({ file }) => file);
  await step("verified every copy", template.verify(files, equal));
  cluster.workspace.remove();
}

/** The phases share one cluster, because each start of a node walks all its rows. */
async function measureFilled(template: Template, only: Phases, backup: string): Promise<void> {
  const { keys } = template;
  const cluster = await filledCluster(template, values);
  const [, , third] = cluster.members;
  await cluster.start();
  if (only.includes("rebuild")) {
    report("rebuild", keys, await rebuild(cluster, keys, []));
    await step("verified the rebuilt node", template.verify([third.file], "records"));
  }
  if (only.includes("restart")) report("restart", keys, await restart(cluster, keys));
  if (!third.server.isRunning) await third.start();
  if (only.includes("backup")) {
    rmSync(backup, { recursive: true, force: true });
    report("backup", keys, await backUp(cluster, keys, backup));
  }
  if (only.includes("add")) {
    report("add: copy", keys, await copyToFourth(cluster));
    report("add: cleanup", keys, await cleanUp(cluster, keys));
  }
  await verifyAndRemove(cluster, template, "records");
}

function backupOf({ file }: Template): string {
  return `${file}.backup`;
}

function hasKeptBackup(template: Template): boolean {
  return existsSync(template.file) && existsSync(join(backupOf(template), "SHA256SUMS"));
}

async function measureSize(template: Template, asked: Phases): Promise<void> {
  const backup = backupOf(template);
  const only: Phases =
    asked.includes("restore") && !hasKeptBackup(template) ? [...asked, "backup"] : asked;
  if (AT_EACH_SIZE.some((phase) => phase !== "restore" && only.includes(phase)))
    await measureFilled(template, only, backup);
  if (only.includes("restore")) {
    if (!only.includes("backup")) console.error(`  restoring the kept ${backup}`);
    const empty = new Cluster(values);
    await empty.start();
    report("restore", template.keys, await restore(empty, template.keys, backup));
    await verifyAndRemove(empty, template, "values");
  } else if (only.includes("backup")) {
    await step("verified the backup", succeeded(runCommand(["verify", backup]), "gyre verify"));
  }
}

async function measureCold(template: Template): Promise<void> {
  const cluster = await filledCluster(template, values);
  const disks = cluster.members.map(({ server, file }) => {
    const disk = new SlowDisk(values.runtime, file);
    server.wrapper = [...server.wrapper, ...disk.wrapper];
    return disk;
  });
  await cluster.start();
  report("cold", template.keys, await rebuild(cluster, template.keys, disks));
  await verifyAndRemove(cluster, template, "records");
}

async function measureFar(template: Template): Promise<void> {
  const cluster = await filledCluster(template, { ...values, roundTripMs: FAR_ROUND_TRIP_MS });
  await cluster.start();
  report("far", template.keys, await rebuild(cluster, template.keys, []));
  await verifyAndRemove(cluster, template, "records");
}

const { keys, times, only, filled = new Workspace().path } = values;
mkdirSync(filled, { recursive: true });
const smaller = new Template(filled, keys, "sorted");
const larger = new Template(filled, keys * times, "sorted");
// The disk's read-ahead would make a scan of a sorted file nearly free.
const scattered = new Template(filled, keys, "random");

const hasLarger = times > 1 && AT_EACH_SIZE.some((phase) => only.includes(phase));
const rowsToFill = (template: Template, isUsed: boolean): number =>
  isUsed && !existsSync(template.file) ? template.keys : 0;
const hasBackups = only.includes("backup") || only.includes("restore");
const rowsToBackUp = (template: Template, isUsed: boolean): number =>
  isUsed && !hasKeptBackup(template) ? template.keys : 0;
const newRows =
  rowsToBackUp(smaller, hasBackups) +
  rowsToBackUp(larger, hasBackups && hasLarger) +
  rowsToFill(smaller, true) +
  rowsToFill(larger, hasLarger) +
  rowsToFill(scattered, only.includes("cold"));
const isSameDisk = statSync(filled).dev === statSync(tmpdir()).dev;
requireSpace(
  tmpdir(),
  DATABASES_MAX * (hasLarger ? larger.keys : keys) + (isSameDisk ? newRows : 0),
);
requireSpace(filled, newRows);

row(...TITLES);
row(...TITLES.map(() => "---"));
await measureSize(smaller, only.includes("far") ? [...only, "rebuild"] : only);
if (only.includes("cold")) await measureCold(scattered);
if (only.includes("far")) await measureFar(smaller);
if (hasLarger) await measureSize(larger, only);
console.log(`\nThe data is correct. Broken limits: ${failures.length}`);
for (const text of failures) console.log(`- ${text}`);
process.exit(failures.length > 0 ? 1 : 0);
