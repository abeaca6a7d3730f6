/**
 * Measures how large values affect small requests. Three nodes serve small requests at a steady rate: first alone, then
 * while 20 values of 25 MiB are put at once, then while those are read back from other nodes. With `--kill`, one node
 * is killed with -9 midway and restarted.
 *
 *     npm run bench -- large [--kill] [--runtime node,bun] [--values 20] [--mib 25] [--rate 200] [--commit COMMIT]
 *
 * Exits with 1 if a put fails or a value is not read back whole, and with `--goals` also if a goal is missed.
 * For comparison, also prints the stalls of an almost idle process.
 */
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../test/support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../test/support/goals.ts";
import { type Death, killInTheMiddle, reportDeath } from "./large-kill.ts";
import { LargeValues } from "./large-values.ts";
import { releasedRoot } from "./peers-stores.ts";
import { type LoopStall, type Runtime, type Server, Workspace } from "./servers.ts";
import type { SmallRequests } from "./small-requests.ts";
import { ms, row } from "./table.ts";
import { nowMs, type Phase, quantile, type Sample, UseWatch, Watcher, within } from "./watches.ts";

const values = await readCommandLine({
  name: "npm run bench -- large",
  description: "Small requests, event loops and memory while large values are stored and read",
  options: {
    runtime: {
      type: "choices",
      of: ["node", "bun"],
      default: "node,bun",
      description: "Runtimes to measure",
    },
    kill: {
      type: "flag",
      description: "One node is killed with -9 in the middle, and comes back",
    },
    values: { type: "count", default: 20, description: "Values that are stored at once" },
    mib: { type: "count", default: 25, description: "Size of each value in MiB" },
    rate: { type: "count", default: 200, description: "Small requests a second" },
    alone: { type: "count", default: 10, description: "Seconds of small requests alone" },
    port: { type: "count", default: 7690, description: "Port of the first node" },
    commit: { type: "text", hint: "COMMIT", description: "Measures this commit instead" },
    goals: GOALS_OPTION,
  },
});

const sources = values.commit === undefined ? {} : { root: releasedRoot(values.commit) };

const MIB = 1024 * 1024;
const KEYS = 2_000;
const WARM_MS = 5_000;
const SETTLE_MS = 10_000;
/** The fraction of the values that is stored when the node is killed. */
const KILL_AFTER_SHARE = 0.25;
const READS_AT_ONCE = 4;

const STALL_GOAL_MS = 100;
const MEMORY_GOAL_MIB = 150;
/** Memory above the baseline, some seconds after the run. Allocators keep some for reuse. */
const AFTER_GOAL_MIB = 75;

const pause = (ms: number): Promise<void> => new Promise((wake) => setTimeout(wake, ms));

async function phase<T>(act: () => Promise<T>): Promise<readonly [Phase, T]> {
  const fromMs = nowMs();
  const result = await act();
  return [{ fromMs, toMs: nowMs() }, result];
}

interface Run {
  readonly alone: Phase;
  readonly stored: Phase;
  readonly read: Phase;
  readonly after: Phase;
  /** The kill of the last node, or null without `--kill`. */
  readonly death: Death | null;
  /** The error of each put, or "" if it was acknowledged. */
  readonly outcomes: readonly string[];
  readonly checks: readonly string[];
}

async function run(nodes: readonly Server[]): Promise<Run> {
  const large = new LargeValues(values.values, values.mib * MIB);
  const ports = nodes.map((node) => node.port);
  const dying = nodes.at(-1);
  let death: Death | null = null;
  await pause(WARM_MS);
  const [alone] = await phase(() => pause(values.alone * 1000));
  let stored = 0;
  const [storing, outcomes] = await phase(async () => {
    const puts = large.putAll(ports, values.kill, () => stored++);
    const isMiddle = (): boolean => stored >= values.values * KILL_AFTER_SHARE;
    if (values.kill && dying !== undefined) death = await killInTheMiddle(dying, isMiddle);
    return puts;
  });
  const checks: string[] = [];
  const [read] = await phase(async () => {
    // After a kill, read every value at every node. Otherwise read it at a node other than the one it was sent to.
    const asked = outcomes.flatMap((_, index) =>
      values.kill ? ports.map((port) => [index, port]) : [[index, ports[(index + 1) % 3]]],
    );
    const reader = async (): Promise<void> => {
      for (let next = asked.pop(); next !== undefined; next = asked.pop()) {
        const [index = 0, port = 0] = next;
        const found = await large.check(port, index);
        checks.push(outcomes[index] === "" || found === "torn" ? found : "not acknowledged");
      }
    };
    await Promise.all(Array.from({ length: READS_AT_ONCE }, reader));
  });
  await pause(SETTLE_MS);
  const [after] = await phase(() => pause(1_000));
  return { alone, stored: storing, read, after, death, outcomes, checks };
}

function counts(of: readonly string[]): string {
  const kinds = [...new Set(of)].sort();
  return kinds.map((kind) => `${of.filter((one) => one === kind).length} ${kind}`).join(", ");
}

function longest<S extends Sample>(samples: readonly S[]): S | undefined {
  return samples.toSorted((a, b) => b.tookMs - a.tookMs)[0];
}

/** The samples collected during a run. */
interface Seen {
  readonly small: readonly (Sample & { readonly ok: boolean })[];
  readonly machine: readonly (Sample & { readonly kind: "timer" | "sync" })[];
  readonly stalls: ReadonlyMap<Server, readonly LoopStall[]>;
  readonly use: UseWatch;
}

/** Prints one part of the table and returns what fell short. */
type Report = (run: Run, seen: Seen, nodes: readonly Server[]) => string[];

const phasesOf = ({ alone, stored, read }: Run): readonly Phase[] => [alone, stored, read];

const reportValues: Report = ({ outcomes, checks, stored }) => {
  const faults: string[] = [];
  const refused = outcomes.filter((outcome) => outcome !== "");
  const acknowledged = outcomes.length - refused.length;
  const seconds = ((stored.toMs - stored.fromMs) / 1000).toFixed(1);
  const why = refused.length === 0 ? "" : ` (${counts(refused)})`;
  console.log(
    `${acknowledged} of ${outcomes.length} puts of ${values.mib} MiB acknowledged in ${seconds} s${why}; read back: ${counts(checks)}`,
  );
  if (refused.length > 0) faults.push("not all puts are acknowledged");
  if (checks.some((check) => !["whole", "not acknowledged"].includes(check))) {
    faults.push("an acknowledged value is not read back whole");
  }
  return faults;
};

const reportSmall: Report = (run, seen) => {
  row("", ["alone", "while stored", "while read"]);
  const small = phasesOf(run).map((phase) => within(seen.small, phase));
  const p50 = small.map((samples) => ms(quantile(samples, 0.5)));
  const p99 = small.map((samples) => quantile(samples, 0.99));
  const ratios = p99.map((time) => time / (p99[0] ?? 0));
  const failed = small.map((samples) => String(samples.filter(({ ok }) => !ok).length));
  row(`${values.rate} small requests/s, p50`, p50);
  row("  p99", p99.map(ms));
  row(
    "  p99 against alone",
    ratios.map((ratio) => ratio.toFixed(1)),
  );
  row("  failed", failed);
  if (run.death !== null) reportDeath(run.death, run.stored, seen.small);
  // Uploads fill the cores, so the goal for this p99 is relative to etcd: see peers-sizes.ts.
  return [];
};

const reportStalls: Report = (run, seen, nodes) => {
  const missed: string[] = [];
  const phases = phasesOf(run);
  nodes.forEach((node, index) => {
    // Startup does not count as a stall.
    const fromMs = node === nodes.at(-1) ? (run.death?.isBackMs ?? 0) : 0;
    const counted = (seen.stalls.get(node) ?? []).filter(({ atMs }) => atMs >= fromMs);
    const stalls = phases.map((phase) => longest(within(counted, phase)));
    const shares = phases.map((phase) => 100 * seen.use.processorShare(node, phase));
    row(
      `node ${index + 1}, longest stall`,
      stalls.map((stall) => ms(stall?.tookMs ?? 0)),
    );
    row("  computing / processor / disk", stalls.map(partsOf));
    row(
      "  processor time",
      shares.map((share) => `${share.toFixed(0)} %`),
    );
    const worst = Math.max(...stalls.slice(1).map((stall) => stall?.tookMs ?? 0));
    if (worst > STALL_GOAL_MS) missed.push(`node ${index + 1} stalled for ${ms(worst)}`);
  });
  return missed;
};

const reportMachine: Report = (run, seen) => {
  for (const [kind, title] of [
    ["timer", "idle process, latest timer"],
    ["sync", "4 KiB appended and synced, longest"],
  ] as const) {
    const samples = seen.machine.filter((sample) => sample.kind === kind);
    row(
      title,
      phasesOf(run).map((phase) => ms(longest(within(samples, phase))?.tookMs ?? 0)),
    );
  }
  return [];
};

const reportMemory: Report = (run, seen, nodes) => {
  const missed: string[] = [];
  const whole = { fromMs: run.stored.fromMs, toMs: run.read.toMs };
  row("memory", ["usual", "highest", "after"]);
  nodes.forEach((node, index) => {
    const phases = [run.alone, whole, run.after];
    const [usual = 0, highest = 0, after = 0] = phases.map((phase) =>
      seen.use.highestMiB(node, phase),
    );
    row(
      `node ${index + 1}`,
      [usual, highest, after].map((mib) => `${mib} MiB`),
    );
    if (highest > usual + MEMORY_GOAL_MIB) {
      missed.push(`node ${index + 1} took ${highest - usual} MiB more than usual`);
    }
    if (after > usual + AFTER_GOAL_MIB) missed.push(`node ${index + 1} keeps ${after - usual} MiB`);
  });
  return missed;
};

/** Splits a stall into running, waiting for a CPU, and waiting for the disk, in ms. */
function partsOf(stall: LoopStall | undefined): string {
  if (stall === undefined) return "";
  const { tookMs, ranMs, waitedMs } = stall;
  const rest = Math.max(0, tookMs - ranMs - waitedMs);
  return [ranMs, waitedMs, rest].map((time) => time.toFixed(0)).join(" / ");
}

/** Returns the exit code. */
async function measure(runtime: Runtime): Promise<number> {
  const workspace = new Workspace();
  const nodes = workspace.cluster(runtime, "large", values.port, { logLevel: "error", ...sources });
  const stalls = new Map(nodes.map((node): [Server, LoopStall[]] => [node, []]));
  for (const [node, seen] of stalls) node.onStall = (stall) => seen.push(stall);
  const watchers: Watcher<Sample>[] = [];
  const watch = <S extends Sample>(program: string, argument: string): readonly S[] => {
    const watcher = new Watcher<S>(program, argument);
    watchers.push(watcher);
    return watcher.samples;
  };
  let use: UseWatch | null = null;
  try {
    await Promise.all(nodes.map((node) => node.start()));
    use = new UseWatch(nodes);
    // With `--kill`, send small requests only to the surviving nodes.
    const asked = (values.kill ? nodes.slice(0, 2) : nodes).map((node) => node.port);
    const options: SmallRequests = { ports: asked, perSecond: values.rate, keys: KEYS };
    const small = watch<Sample & { ok: boolean }>("small-requests.ts", JSON.stringify(options));
    const machine = watch<Sample & { kind: "timer" | "sync" }>(
      "machine-watch.ts",
      join(workspace.path, "synced"),
    );
    const done = await run(nodes);
    console.log(`\n${runtime}${values.kill ? ", one node killed and back" : ""}`);
    const seen = { small, machine, stalls, use };
    const faults = reportValues(done, seen, nodes);
    const reports = [reportSmall, reportStalls, reportMachine, reportMemory];
    const missed = reports.flatMap((report) => report(done, seen, nodes));
    for (const goal of missed) console.log(`GOAL MISSED: ${goal}`);
    if (missed.length === 0) console.log("all goals reached");
    for (const fault of faults) console.log(`FAILED: ${fault}`);
    return exitCodeOf({ failed: faults.length, missed: missed.length }, values.goals);
  } finally {
    use?.stop();
    await Promise.all(watchers.map((watcher) => watcher.stop()));
    await Promise.all(nodes.map((node) => node.stop()));
    workspace.remove();
  }
}

for (const runtime of values.runtime) {
  if ((await measure(runtime)) !== 0) process.exitCode = 1;
}
