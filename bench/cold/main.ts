/**
 * Nodes whose databases are many times larger than their page caches, on a slow disk (disk.c). Prints a Markdown table.
 *
 *     npm run bench -- cold [--setups one,bun] [--only walk,gets] [--against CHECKOUT] [--filled DIR]
 *
 * docs/development/benchmarks.md describes the method. It needs Linux and a C compiler.
 */
import assert from "node:assert/strict";
import { cpSync, existsSync, renameSync, rmSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { bundleOf } from "../../scripts/cached-bundle.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { type Contents, fillDirectly } from "../direct-fill.ts";
import { latency, runAndReport } from "../overload/report.ts";
import { REGIONS, type Runtime, type Server, Workspace } from "../servers.ts";
import { type Done, LOADS, Loads } from "./loads.ts";
import { type Misses, SlowDisk } from "./slow-disk.ts";

const SETUP_NAMES = ["one", "three", "4kb", "bun"] as const;
const SCENARIOS = ["walk", "idle", ...LOADS] as const;

const values = await readCommandLine({
  name: "npm run bench -- cold",
  description: "Nodes with far more data than memory, on a slow disk",
  options: {
    setups: {
      type: "choices",
      of: SETUP_NAMES,
      default: SETUP_NAMES.join(),
      description: "One node; three; one with values of 4 KB; one on Bun",
    },
    only: {
      type: "choices",
      of: SCENARIOS,
      default: SCENARIOS.join(),
      description: "walk: during the walk after a start; idle: without load",
    },
    keys: { type: "count", default: 250_000, description: "Keys of 500 bytes. 4kb has a quarter" },
    seconds: { type: "count", default: 5, description: "Length of each measurement" },
    delay: { type: "count", default: 500, description: "Microseconds for a read from the disk" },
    against: { type: "text", hint: "CHECKOUT", description: "Also measure these sources" },
    filled: {
      type: "text",
      hint: "DIR",
      description: "Keep the filled directories here, and reuse them",
    },
    port: { type: "count", default: 7900, description: "First of the 100 ports used" },
  },
});

interface Setup extends Contents {
  readonly runtime: Runtime;
  readonly nodes: 1 | 3;
}

const ONE: Setup = { runtime: "node", nodes: 1, keys: values.keys, valueBytes: 500 };
const SETUPS: Readonly<Record<(typeof SETUP_NAMES)[number], Setup>> = {
  one: ONE,
  three: { ...ONE, nodes: 3 },
  "4kb": { ...ONE, keys: Math.ceil(values.keys / 4), valueBytes: 4_000 },
  bun: { ...ONE, runtime: "bun" },
};
const RECORD_CACHE_BYTES = 8 << 20;
const POLL_MS = 250;
const FILLED = values.filled ?? new Workspace().path;

interface Running {
  readonly servers: readonly Server[];
  readonly disks: readonly SlowDisk[];
  readonly loads: Loads;
  /** `figure` is compared with that of the other checkout. */
  readonly report: (title: string, text: string, figure?: number) => void;
}

const rounded = (figure: number): string =>
  figure.toLocaleString("en-US", { maximumSignificantDigits: 3 });

/** In the order of `serversOf`. */
function directoriesOf({ path }: Workspace, { nodes }: Setup): string[] {
  const first = join(path, "cold");
  return nodes === 1 ? [first] : REGIONS.map((region) => `${first}-${region}`);
}

function serversOf(workspace: Workspace, { runtime, nodes }: Setup, root?: string): Server[] {
  const flags = ["--cache-bytes", String(RECORD_CACHE_BYTES)];
  const overrides = { entry: bundleOf(runtime, root), flags, logLevel: "error" };
  return nodes === 1
    ? [workspace.node(runtime, "cold", values.port, overrides)]
    : workspace.cluster(runtime, "cold", values.port, overrides);
}

/** Returns the folder with the setup's data directories. Their layout records the ports. */
async function filled(setup: Setup): Promise<string> {
  const path = join(FILLED, [setup.nodes, setup.keys, setup.valueBytes, values.port].join("-"));
  if (existsSync(path)) return path;
  const workspace = new Workspace();
  const servers = serversOf(workspace, setup);
  await Promise.all(servers.map((server) => server.start()));
  await untilSettled(servers);
  await Promise.all(servers.map((server) => server.stop()));
  fillDirectly(directoriesOf(workspace, setup), setup);
  // An interrupted copy must not count as filled.
  rmSync(`${path}.part`, { recursive: true, force: true });
  cpSync(workspace.path, `${path}.part`, { recursive: true });
  renameSync(`${path}.part`, path);
  workspace.remove();
  return path;
}

/** The sums of some metrics over all nodes. */
async function metrics(servers: readonly Server[], ...names: string[]): Promise<number[]> {
  const texts = await Promise.all(
    servers.map(async ({ port }) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()),
  );
  const valueIn = (text: string, name: string): number =>
    Number(
      new RegExp(`^gyre_${name} (.+)$`, "m").exec(text)?.[1] ?? assert.fail(`No metric ${name}`),
    );
  return names.map((name) => texts.reduce((sum, text) => sum + valueIn(text, name), 0));
}

/** Waits for the Merkle trees and the usage counts, and until no node is rebuilding. */
async function untilSettled(servers: readonly Server[], keys = 0): Promise<void> {
  for (;;) {
    const [built, rebuilding] = await metrics(servers, "anti_entropy_trees_built", "in_doubt");
    const response = await fetch(`http://127.0.0.1:${values.port}/v1/cluster/usage`);
    const { namespaces } = (await response.json()) as { namespaces?: { keys: number }[] };
    if (built === servers.length && rebuilding === 0 && namespaces?.[0]?.keys === keys) return;
    await pause(POLL_MS);
  }
}

function reportProbe({ report }: Running, name: string, timesMs: readonly number[]): void {
  const p99Ms = timesMs.toSorted((a, b) => a - b)[Math.floor(0.99 * timesMs.length)];
  report(`${name}: p99 of a cached key`, p99Ms === undefined ? "too short" : latency(p99Ms), p99Ms);
}

/** Only gets count after which every node was still seen to build its trees. */
async function measureWalk(running: Running): Promise<void> {
  const poll = (): Promise<number[]> =>
    metrics(running.servers, "anti_entropy_trees_built", "anti_entropy_tree_rows_scanned_total");
  const timesMs: number[] = [];
  let confirmed = { gets: 0, rows: 0, seconds: 0 };
  await running.loads.probe(timesMs, async () => {
    const [, rowsBefore = 0] = await poll();
    const beganMs = performance.now();
    while (confirmed.seconds < values.seconds) {
      await pause(POLL_MS);
      const gets = timesMs.length;
      const [built, rows = 0] = await poll();
      if (built !== 0) return;
      confirmed = { gets, rows: rows - rowsBefore, seconds: (performance.now() - beganMs) / 1000 };
    }
  });
  const { gets, rows, seconds } = confirmed;
  reportProbe(running, "walk", timesMs.slice(0, gets));
  if (gets === 0) return;
  const rate = rows / seconds / running.servers.length;
  running.report(
    "walk: rows a second on a node",
    `${rounded(rate)} for ${seconds.toFixed(1)} s`,
    rate,
  );
}

async function measureLoad(
  running: Running,
  name: string,
  load: () => Promise<Done>,
): Promise<void> {
  const { disks, loads, report } = running;
  const misses = (kind: keyof Misses): number =>
    disks.reduce((sum, disk) => sum + disk.misses[kind], 0);
  const [blocking, background] = [misses("blocking"), misses("background")];
  const timesMs: number[] = [];
  const { keys, failures, tookMs } = await loads.probe(timesMs, async () => {
    const beganMs = performance.now();
    return { ...(await load()), tookMs: performance.now() - beganMs };
  });
  const rate = (1000 * keys) / tookMs;
  report(
    `${name}: keys a second`,
    rounded(rate) + (failures > 0 ? `, ${failures} refused` : ""),
    rate,
  );
  const reads = [misses("blocking") - blocking, misses("background") - background];
  report(
    `${name}: blocking, background reads a key`,
    reads.map((count) => (count / keys).toFixed(2)).join(", "),
  );
  reportProbe(running, name, timesMs);
}

async function measure(setup: Setup, report: Running["report"], root?: string): Promise<void> {
  const { only, seconds, delay } = values;
  const workspace = new Workspace();
  cpSync(await filled(setup), workspace.path, { recursive: true });
  const servers = serversOf(workspace, setup, root);
  const files = directoriesOf(workspace, setup).map((path) => join(path, "gyre.db"));
  report("database", `${rounded(statSync(files[0] ?? "").size / 2 ** 20)} MiB`);
  const disks = files.map((file) => new SlowDisk(setup.runtime, file));
  for (const [at, server] of servers.entries()) server.wrapper = disks[at]?.wrapper ?? [];
  const setDelay = (delayUs: number): void => {
    for (const disk of disks) disk.setDelay(delayUs);
  };
  const loads = new Loads(
    servers.map(({ port }) => port),
    setup,
  );
  const running = { servers, disks, loads, report };
  setDelay(delay);
  await Promise.all(servers.map((server) => server.start()));
  assert.ok(
    disks.every((disk) => disk.misses.blocking > 1),
    "disk.c misses the reads of SQLite",
  );
  if (only.includes("walk")) await measureWalk(running);
  setDelay(0);
  await untilSettled(servers, setup.keys);
  if (only.includes("idle")) {
    setDelay(delay);
    const timesMs: number[] = [];
    await loads.probe(timesMs, () => pause(seconds * 1000));
    reportProbe(running, "idle", timesMs);
  }
  for (const name of LOADS.filter((each) => only.includes(each))) {
    setDelay(0);
    // Warms up the code, and lets the node notice that reads are fast again.
    await loads.run(name, seconds / 2);
    await measureLoad(running, `${name}, no delay`, () => loads.run(name, seconds));
    setDelay(delay);
    await measureLoad(running, name, () => loads.run(name, seconds));
  }
  setDelay(0);
  await loads.readBack();
  await Promise.all(servers.map((server) => server.kill()));
  workspace.remove();
}

await runAndReport(false, async (note) => {
  for (const name of values.setups) {
    const others = new Map<string, number | undefined>();
    const reportOther: Running["report"] = (title, measured, figure) => {
      others.set(title, figure);
      note({ title: `${name}, other checkout`, isGyre: true }, { title, measured });
    };
    if (values.against !== undefined)
      await measure(SETUPS[name], reportOther, `${resolve(values.against)}/`);
    await measure(SETUPS[name], (title, text, figure) => {
      const ratio = Number(figure) / Number(others.get(title));
      const measured = Number.isFinite(ratio) ? `${text} (${rounded(ratio)} times)` : text;
      note({ title: name, isGyre: true }, { title, measured });
    });
  }
});
