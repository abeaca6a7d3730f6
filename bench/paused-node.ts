/**
 * Pauses one of three nodes again and again, and times atomic gets and adds at the other two, without retries. Exit code 1
 * if one fails, and with `--goals` also if one takes longer than the goal.
 *
 *     npm run bench -- paused [--runtime bun] [--pauses 12] [--commit COMMIT]
 */
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { ATOMIC, Scene } from "../test/campaigns/chaos/atomic/scene.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../test/support/goals.ts";
import { gyreCommand } from "../test/support/harness/dev-cluster.ts";
import { takeReleased } from "../test/support/harness/released-program.ts";
import { ask } from "../test/support/harness/requests.ts";
import { ServeCluster } from "../test/support/harness/serve-cluster.ts";
import { ms } from "./table.ts";
import { row } from "./usual.ts";

const { runtime, pauses, commit, goals } = await readCommandLine({
  name: "npm run bench -- paused",
  description: "Atomic gets and adds at two nodes, while the third is paused again and again",
  options: {
    runtime: { type: "choice", of: ["node", "bun"], default: "node", description: "Of the nodes" },
    pauses: { type: "count", default: 12, description: "How often the node is paused" },
    commit: { type: "text", hint: "COMMIT", description: "Measure this commit instead" },
    goals: GOALS_OPTION,
  },
});

const GOAL_MS = 1_500;
/** Taken in turn. Some end before the node is marked down or a request times out, and some after. */
const PAUSES_MS = [3_000, 1_000, 7_000, 4_500];
const AWAKE_MS = 3_000;
const PAUSED = 2;
/** Few, so that gets meet adds. Enough that the paused node is the first owner of some. */
const KEYS = 6;
const WORKERS_PER_NODE = 4;

const figures = { get: [] as number[], add: [] as number[] };
const failed = { get: 0, add: 0 };

/** The paused node gets requests too, so that it has written some keys last. Those are not measured. */
async function request(scene: Scene, node: number, op: "get" | "add"): Promise<void> {
  const url = `${scene.urls[node]}/v1/kv/${ATOMIC}/key-${scene.below(KEYS)}`;
  const beganMs = performance.now();
  const sent = op === "get" ? ask(url) : ask(`${url}?add=1`, { method: "POST" });
  const response = await sent.catch(() => undefined);
  if (node === PAUSED) return;
  figures[op].push(performance.now() - beganMs);
  if (response?.status !== 200) failed[op]++;
}

async function measure(cluster: ServeCluster): Promise<void> {
  await cluster.start();
  const urls = cluster.nodes.map(({ url }) => url);
  const scene = new Scene(urls, Math.random);
  await scene.createNamespaces();
  for (let key = 0; key < KEYS; key++) await scene.client(key).add(`key-${key}`);
  const running = scene.workers(
    urls.length * WORKERS_PER_NODE,
    10,
    (worker) => () => request(scene, worker % urls.length, worker % 2 === 0 ? "get" : "add"),
  );
  for (let turn = 0; turn < pauses; turn++) {
    await pause(AWAKE_MS);
    cluster.node(PAUSED).signal("SIGSTOP");
    await pause(PAUSES_MS[turn % PAUSES_MS.length]);
    cluster.node(PAUSED).signal("SIGCONT");
  }
  scene.isRunning = false;
  await running;
}

const released = commit === undefined ? undefined : takeReleased(commit);
if (released === null) {
  console.error(`Cannot measure ${commit}: git or this commit is missing`);
  process.exit(2);
}
const program = () => released?.command(runtime) ?? gyreCommand(runtime);
const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"], program });
// A paused node would not notice that this process has ended.
for (const signal of ["SIGINT", "SIGTERM"])
  process.once(signal, () => void cluster.close().finally(() => process.exit(1)));
try {
  await measure(cluster);
} finally {
  await cluster.close();
  released?.remove();
}

row("", "requests", "failed", `over ${GOAL_MS} ms`, "median", "p99", "slowest");
row(...new Array<string>(7).fill("---"));
for (const op of ["get", "add"] as const) {
  const sorted = figures[op].toSorted((a, b) => a - b);
  const at = (share: number) => ms(sorted[Math.ceil(share * sorted.length) - 1] ?? 0);
  const slow = sorted.filter((durationMs) => durationMs > GOAL_MS).length;
  row(op, sorted.length, failed[op], slow, at(0.5), at(0.99), at(1));
  if (exitCodeOf({ failed: failed[op], missed: slow }, goals) !== 0) process.exitCode = 1;
}
