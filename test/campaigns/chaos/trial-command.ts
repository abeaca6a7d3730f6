/** What the campaigns `chaos-atomic`, `chaos-watch` and `chaos-transactions` share: one trial on six nodes, in which the nemeses take turns. */
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import type { Runtime } from "../../support/harness/dev-cluster.ts";
import { sleep } from "./atomic/scene.ts";
import { ChaosCluster } from "./chaos-cluster.ts";
import type { Violation } from "./checkers/violation.ts";
import { Health } from "./health.ts";
import { NEMESES } from "./nemeses.ts";
import { releaseOf } from "./release.ts";
import { generator } from "./run.ts";
import { ALL } from "./strike.ts";

/** These can set most clocks wrong at once, and expiry is then not promised. */
const SHIFTS_MANY_CLOCKS = ["skew", "mixed"];

/** The usual nemeses of every trial include these. */
export const TIME_FAULTS = [
  "clock-ahead",
  "clock-restart",
  "clock-strobe",
  "clock-dead-peer",
  "clock-one-peer",
  "long-pause",
];

export const TRIAL_OPTIONS = {
  nemesis: {
    type: "choices",
    of: [
      "usual",
      ...NEMESES.map(({ name }) => name).filter((name) => !SHIFTS_MANY_CLOCKS.includes(name)),
    ],
    default: "usual",
    description: "The faults, which take turns; each strikes at least once",
  },
  runtime: { type: "choice", of: ["node", "bun"], default: "node", description: "Of the nodes" },
  seed: { type: "count", min: 0, default: Date.now() % 1_000_000, description: "Of the faults" },
  keep: {
    type: "text",
    hint: "DIR",
    default: join(tmpdir(), "gyre-chaos"),
    description: "Where the logs and the histories are kept",
  },
} as const;

export interface TrialResult {
  /** One line of figures for each workload. */
  readonly lines: readonly string[];
  readonly violations: readonly Violation[];
  readonly histories: ReadonlyMap<string, unknown>;
}

export interface Stage {
  readonly urls: readonly string[];
  readonly random: () => number;
  readonly health: Health;
  /** Injects faults, and resolves when the cluster is healed. `progress` tells how much work is done. */
  readonly torment: (progress: () => number) => Promise<void>;
}

interface TrialCommand {
  readonly name: string;
  /** What `--nemesis usual` stands for. */
  readonly usual: readonly string[];
  /** The nemeses strike until each has had a turn and the progress has reached this. */
  readonly goal: number;
  /** Of the goal. */
  readonly unit: string;
  readonly nemesis: readonly string[];
  readonly runtime: Runtime;
  readonly seed: number;
  readonly keep: string;
  /** See ChaosNode.preloads. */
  readonly preload?: string;
  /** The version that one node of each region runs, or `none`. */
  readonly released?: string;
}

/** Prints the result, and sets exit code 1 on any violation. */
export async function runTrialCommand(
  command: TrialCommand,
  trial: (stage: Stage, cluster: ChaosCluster) => Promise<TrialResult>,
): Promise<void> {
  const { name, usual, goal, unit, nemesis, runtime, seed, keep, preload } = command;
  const release = releaseOf(command.released ?? "none");
  const say = (line: string): void => void process.stdout.write(`${line}\n`);
  const names = nemesis.flatMap((each) => (each === "usual" ? usual : [each]));
  const nemeses = names.flatMap((wanted) => NEMESES.filter((each) => each.name === wanted));
  const directory = join(keep, `${name}-${runtime}-${seed}`);
  rmSync(directory, { recursive: true, force: true });
  const cluster = new ChaosCluster(directory, runtime);
  if (preload !== undefined) for (const node of cluster.nodes) node.preloads.push(preload);
  const health = new Health();
  const torment = async (progress: () => number): Promise<void> => {
    const strike = {
      cluster,
      random: generator(seed + 1),
      wait: (delayMs: number) => sleep(delayMs).then(() => true),
      health,
      note: (text: string) =>
        say(
          `${(performance.now() / 1000).toFixed(0).padStart(4)} s, ${progress()} ${unit}: ${text}`,
        ),
    };
    for (let turn = 0; turn < nemeses.length || progress() < goal; turn++) {
      await cluster.untilAllUp(60_000);
      await health.declare(ALL);
      await sleep(2_000);
      await health.declare([]);
      await nemeses[turn % nemeses.length]?.strike(strike);
    }
    await cluster.heal();
    await cluster.untilAllUp(60_000);
  };
  try {
    say(`${names.join(", ")} on ${runtime} (seed ${seed})`);
    if (release === null) await cluster.start();
    else say(await cluster.startMixed(release, seed));
    const urls = cluster.nodes.map(({ url }) => url);
    const stage = { urls, random: generator(seed), health, torment };
    const { lines, violations, histories } = await trial(stage, cluster);
    writeFileSync(join(directory, "histories.json"), JSON.stringify(Object.fromEntries(histories)));
    for (const line of lines) say(line);
    for (const { checker, key, text } of violations.slice(0, 20))
      say(`VIOLATED ${checker} ${key}: ${text}`);
    say(`${violations.length} violations (${directory})`);
    process.exitCode = violations.length === 0 ? 0 : 1;
  } finally {
    await cluster.close();
  }
}
