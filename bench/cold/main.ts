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
import { bundleOf } from "../../scripts/build/cached-bundle.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { type Contents, fillDirectly } from "../direct-fill.ts";
import { type Finding, latency, runAndReport } from "../overload/report.ts";
import { REGIONS, type Runtime, type Server, Workspace } from "../servers.ts";
import { LOADS, type LoadName, Loads } from "./loads.ts";
import { type Misses, SlowDisk } from "./slow-disk.ts";

const SETUP_NAMES = ["one", "three", "uneven", "4kb", "bun"] as const;
const SCENARIOS = ["walk", "idle", ...LOADS] as const;

const values = await readCommandLine({
  name: "npm run bench -- cold",
  description: "Nodes with far more data than memory, on a slow disk",
  options: {
    setups: {
      type: "choices",
      of: SETUP_NAMES,
      default: SETUP_NAMES.join(),
      description:
        "One node; three; three with one slower disk; one with values of 4 KB; one on Bun",
    },
    runtime: {
      type: "choice",
      of: ["node", "bun"],
      default: "node",
      description: "Of all setups but bun",
    },
    only: {
      type: "choices",
      of: SCENARIOS,
      default: SCENARIOS.join(),
      description: "walk: during the walk after a start; idle: without load",
    },
    keys: { type: "count", default: 250_000, description: "Keys of 500 bytes. 4kb has a quarter" },
    seconds: { type: "count", description: "Length of each measurement: 5, or 20 on three nodes" },
    delay: { type: "count", default: 500, description: "Microseconds for a read from the disk" },
    against: { type: "text", hint: "CHECKOUT", description: "Also measure these sources" },
    filled: {
      type: "text",
      hint: "DIR",
      description: "Keep the filled directories here, and reuse them",
    },
    goals: { type: "flag", description: "Fail if a speed goal is missed" },
    port: { type: "count", default: 7900, description: "First of the 100 ports used" },
  },
});

interface Setup extends Contents {
  readonly runtime: Runtime;
  readonly nodes: 1 | 3;
  readonly seconds: number;
  /** The last node's disk takes this many times as long as the others. */
  readonly slowdown: number;
}

const ONE: Setup = {
  runtime: values.runtime,
  nodes: 1,
  keys: values.keys,
  valueBytes: 500,
  seconds: values.seconds ?? 5,
  slowdown: 1,
};
/** A node takes some seconds to fall behind the others. */
const THREE: Setup = { ...ONE, nodes: 3, seconds: values.seconds ?? 20 };
const SETUPS: Readonly<Record<(typeof SETUP_NAMES)[number], Setup>> = {
  one: ONE,
  three: THREE,
  uneven: { ...THREE, slowdown: 4 },
  "4kb": { ...ONE, keys: Math.ceil(values.keys / 4), valueBytes: 4_000 },
  bun: { ...ONE, runtime: "bun" },
};
const RECORD_CACHE_BYTES = 8 << 20;
const POLL_MS = 250;
/** The goal for a cached key's p99 beside cold puts, as a multiple of that without the disk's delay. */
const P99_RATIO_MAX = 3;
/** A dozen intervals of anti-entropy. */
const CATCH_UP_MAX_MS = 120_000;
const FILLED = values.filled ?? new Workspace().path;

interface Running {
  readonly setup: Setup;
  readonly servers: readonly Server[];
  readonly disks: readonly SlowDisk[];
  readonly loads: Loads;
  /** `figure` is compared with that of the other checkout. */
  readonly report: (title: string, text: string, figure?: number, goal?: Finding["goal"]) => void;
  /** Fails the run at its end, unless the other checkout is measured. */
  readonly fail: (reason: string) => void;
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

/** For each of some metrics, its value on each node. */
async function metricsByNode(servers: readonly Server[], ...names: string[]): Promise<number[][]> {
  const texts = await Promise.all(
    servers.map(async ({ port }) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()),
  );
  const valueIn = (text: string, name: string): number =>
    Number(
      new RegExp(`^gyre_${name} (.+)$`, "m").exec(text)?.[1] ?? assert.fail(`No metric ${name}`),
    );
  return names.map((name) => texts.map((text) => valueIn(text, name)));
}

/** The sums of some metrics over all nodes. */
async function metrics(servers: readonly Server[], ...names: string[]): Promise<number[]> {
  const byNode = await metricsByNode(servers, ...names);
  return byNode.map((ofNodes) => ofNodes.reduce((sum, value) => sum + value, 0));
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

const listsFor = ({ servers }: Running): number[][] => servers.map(() => []);

/** Reports and returns the p99 of the worst node, which is NaN if a node has no sample. */
function reportProbe(running: Running, name: string, timesMs: readonly number[][]): number {
  const p99Of = (all: readonly number[]): number =>
    all.toSorted((a, b) => a - b)[Math.floor(0.99 * all.length)] ?? Number.NaN;
  const p99Ms = Math.max(...timesMs.map(p99Of));
  const text = Number.isNaN(p99Ms) ? "too short" : latency(p99Ms);
  running.report(`${name}: p99 of a cached key`, text, p99Ms);
  const refused = timesMs.flat().filter((timeMs) => !Number.isFinite(timeMs)).length;
  if (refused > 0) running.fail(`${name}: ${refused} gets of a cached key were refused`);
  return p99Ms;
}

/** Only gets count after which every node was still seen to build its trees. */
async function measureWalk(running: Running): Promise<void> {
  const poll = (): Promise<number[]> =>
    metrics(running.servers, "anti_entropy_trees_built", "anti_entropy_tree_rows_scanned_total");
  const timesMs = listsFor(running);
  let confirmed = { gets: [] as number[], rows: 0, seconds: 0 };
  await running.loads.probe(timesMs, async () => {
    const [, rowsBefore = 0] = await poll();
    const beganMs = performance.now();
    while (confirmed.seconds < running.setup.seconds) {
      await pause(POLL_MS);
      const gets = timesMs.map(({ length }) => length);
      const [built, rows = 0] = await poll();
      if (built !== 0) return;
      confirmed = { gets, rows: rows - rowsBefore, seconds: (performance.now() - beganMs) / 1000 };
    }
  });
  const { gets, rows, seconds } = confirmed;
  reportProbe(
    running,
    "walk",
    timesMs.map((all, node) => all.slice(0, gets[node] ?? 0)),
  );
  if (seconds === 0) return;
  const rate = rows / seconds / running.servers.length;
  running.report(
    "walk: rows a second on a node",
    `${rounded(rate)} for ${seconds.toFixed(1)} s`,
    rate,
  );
}

/** Returns the p99 of the cached key. */
async function measureLoad(running: Running, name: string, load: LoadName): Promise<number> {
  const { setup, disks, loads, report } = running;
  const before = disks.map((disk) => disk.misses);
  const timesMs = listsFor(running);
  const { keys, failures, tookMs } = await loads.probe(timesMs, async () => {
    const beganMs = performance.now();
    return { ...(await loads.run(load, setup.seconds)), tookMs: performance.now() - beganMs };
  });
  const rate = (1000 * keys) / tookMs;
  report(
    `${name}: keys a second`,
    rounded(rate) + (failures > 0 ? `, ${failures} refused` : ""),
    rate,
  );
  // A node with a slower disk may refuse the cold keys of its own clients.
  if (failures > 0 && setup.slowdown === 1) running.fail(`${name}: ${failures} were refused`);
  const worst = (kind: keyof Misses): number =>
    Math.max(...disks.map((disk, node) => disk.misses[kind] - (before[node]?.[kind] ?? 0)));
  report(
    `${name}: blocking, background reads a key`,
    [worst("blocking"), worst("background")].map((count) => (count / keys).toFixed(2)).join(", "),
  );
  return reportProbe(running, name, timesMs);
}

/** Waits until every node has every key that was put. The disks stay slow. */
async function measureCatchUp(running: Running): Promise<void> {
  const { setup, servers, loads, report } = running;
  const lacking = async (): Promise<number> => {
    const [rows = []] = await metricsByNode(servers, "rows");
    return Math.max(setup.keys + loads.keysAdded, ...rows) - Math.min(...rows);
  };
  const timesMs = listsFor(running);
  const beganMs = performance.now();
  const atFirst = await lacking();
  let left = atFirst;
  await loads.probe(timesMs, async () => {
    do {
      await pause(POLL_MS);
      left = await lacking();
    } while (left > 0 && performance.now() - beganMs < CATCH_UP_MAX_MS);
  });
  const seconds = ((performance.now() - beganMs) / 1000).toFixed(1);
  report(
    "catching up: keys behind, and time",
    `${atFirst}, ${left > 0 ? "over " : ""}${seconds} s`,
  );
  reportProbe(running, "catching up", timesMs);
  if (left > 0) running.fail(`a node still lacks ${left} keys after ${seconds} s`);
}

async function measure(
  setup: Setup,
  { report, fail }: Pick<Running, "report" | "fail">,
  root?: string,
): Promise<void> {
  const { only, delay } = values;
  const { seconds } = setup;
  const workspace = new Workspace();
  cpSync(await filled(setup), workspace.path, { recursive: true });
  const servers = serversOf(workspace, setup, root);
  const files = directoriesOf(workspace, setup).map((path) => join(path, "gyre.db"));
  report("database", `${rounded(statSync(files[0] ?? "").size / 2 ** 20)} MiB`);
  const disks = files.map((file) => new SlowDisk(setup.runtime, file));
  for (const [at, server] of servers.entries()) server.wrapper = disks[at]?.wrapper ?? [];
  const setDelay = (delayUs: number): void => {
    for (const disk of disks) disk.setDelay(delayUs * (disk === disks.at(-1) ? setup.slowdown : 1));
  };
  const loads = new Loads(
    servers.map(({ port }) => port),
    setup,
  );
  const running = { setup, servers, disks, loads, report, fail };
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
    const timesMs = listsFor(running);
    await loads.probe(timesMs, () => pause(seconds * 1000));
    reportProbe(running, "idle", timesMs);
  }
  for (const name of LOADS.filter((each) => only.includes(each))) {
    setDelay(0);
    // Warms up the code, and lets the node notice that reads are fast again.
    await loads.run(name, seconds / 2);
    const warmMs = await measureLoad(running, `${name}, no delay`, name);
    setDelay(delay);
    const ratio = (await measureLoad(running, name, name)) / warmMs;
    if (name !== "puts" || setup.nodes === 1) continue;
    const goal = { text: `at most ${P99_RATIO_MAX}`, isMet: ratio <= P99_RATIO_MAX };
    report(
      "puts: that p99, as a multiple of no delay",
      ratio.toFixed(1),
      undefined,
      setup.slowdown === 1 ? goal : undefined,
    );
    await measureCatchUp(running);
  }
  setDelay(0);
  await loads.readBack();
  await Promise.all(servers.map((server) => server.kill()));
  workspace.remove();
}

await runAndReport(values.goals, async (note, fail) => {
  for (const name of values.setups) {
    const others = new Map<string, number | undefined>();
    const reportOther: Running["report"] = (title, measured, figure) => {
      others.set(title, figure);
      note({ title: `${name}, other checkout`, isGyre: true }, { title, measured });
    };
    if (values.against !== undefined) {
      const mention = (reason: string): void => console.error(`${name}, other checkout, ${reason}`);
      await measure(
        SETUPS[name],
        { report: reportOther, fail: mention },
        `${resolve(values.against)}/`,
      );
    }
    const report: Running["report"] = (title, text, figure, goal) => {
      const ratio = Number(figure) / Number(others.get(title));
      const measured = Number.isFinite(ratio) ? `${text} (${rounded(ratio)} times)` : text;
      note({ title: name, isGyre: true }, { title, measured, ...(goal && { goal }) });
    };
    await measure(SETUPS[name], { report, fail: (reason) => fail(`${name}, ${reason}`) });
  }
});
