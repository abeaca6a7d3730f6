/**
 * Atomic keys, locks, rate limits and counters on six real nodes, under faults (docs/development/chaos.md). Needs root on
 * Linux. Exit code 1 on any violation.
 */
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../../support/command-line.ts";
import { ChaosCluster } from "../chaos-cluster.ts";
import { NEMESES } from "../nemeses.ts";
import { generator } from "../run.ts";
import { sleep } from "./scene.ts";
import { runTrial } from "./trial.ts";

/** The checks of leases and expiry compare the nodes' clocks with the clients'. */
const SHIFTS_CLOCKS = ["skew", "mixed"];
const USUAL = ["kill", "pause", "halves", "resize", "kill-two", "bridge", "isolate", "one-way"];

const values = await readCommandLine({
  name: "npm run chaos:atomic --",
  description:
    "Atomic keys, locks, rate limits and counters on six real nodes under faults (root, Linux)",
  options: {
    nemesis: {
      type: "choices",
      of: [
        "usual",
        ...NEMESES.map(({ name }) => name).filter((name) => !SHIFTS_CLOCKS.includes(name)),
      ],
      default: "usual",
      description: "The faults, which take turns; each strikes at least once",
    },
    adds: {
      type: "count",
      default: 100_000,
      description: "The run lasts until this many unique numbers are out",
    },
    runtime: { type: "choice", of: ["node", "bun"], default: "node", description: "Of the nodes" },
    seed: { type: "count", min: 0, default: Date.now() % 1_000_000, description: "Of the faults" },
    keep: {
      type: "text",
      hint: "DIR",
      default: join(tmpdir(), "gyre-chaos"),
      description: "Where the logs and the histories are kept",
    },
  },
});

const startMs = performance.now();
const say = (line: string): void => void process.stdout.write(`${line}\n`);
const names = values.nemesis.flatMap((name) => (name === "usual" ? USUAL : [name]));
const nemeses = names.flatMap((name) => NEMESES.filter((nemesis) => nemesis.name === name));
const directory = join(values.keep, `atomic-${values.runtime}-${values.seed}`);
rmSync(directory, { recursive: true, force: true });
const cluster = new ChaosCluster(directory, values.runtime);

async function torment(drawn: () => number): Promise<void> {
  const strike = {
    cluster,
    random: generator(values.seed + 1),
    wait: (delayMs: number) => sleep(delayMs).then(() => true),
    note: (text: string) =>
      say(
        `${((performance.now() - startMs) / 1000).toFixed(0).padStart(4)} s, ${drawn()} numbers: ${text}`,
      ),
  };
  for (let turn = 0; turn < nemeses.length || drawn() < values.adds; turn++) {
    await sleep(2_000);
    await nemeses[turn % nemeses.length]?.strike(strike);
  }
  await cluster.heal();
  await cluster.untilAllUp(60_000);
}

try {
  say(`${names.join(", ")} on ${values.runtime} (seed ${values.seed})`);
  await cluster.start();
  const urls = cluster.nodes.map(({ url }) => url);
  const { lines, violations, histories } = await runTrial({
    urls,
    random: generator(values.seed),
    adds: values.adds,
    torment,
  });
  writeFileSync(join(directory, "histories.json"), JSON.stringify(Object.fromEntries(histories)));
  for (const line of lines) say(line);
  for (const { checker, key, text } of violations.slice(0, 20))
    say(`VIOLATED ${checker} ${key}: ${text}`);
  say(`${violations.length} violations (${directory})`);
  process.exitCode = violations.length === 0 ? 0 : 1;
} finally {
  await cluster.close();
}
