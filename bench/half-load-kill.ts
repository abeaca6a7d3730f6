/**
 * Kills one of three nodes with -9 at half load, and counts the failed requests at the other two, in the first five
 * seconds and afterwards. First measures the peak throughput for an even mix of gets and puts. Then sends that mix in
 * an open loop at half the rate, and kills the node during it.
 *
 *     npm run bench:half-load-kill [-- --runtime node|bun] [--seconds 10] [--port 7890]
 *
 * The goals are below 0.1 % in the first 5 s, and none after. With `--goals`, the exit code is 1 if they are missed.
 */
import { Agent, request } from "node:http";
import process from "node:process";
import { readCommandLine } from "../test/support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../test/support/goals.ts";
import { Workspace } from "./servers.ts";

const values = await readCommandLine({
  name: "npm run bench:half-load-kill --",
  description:
    "One of three nodes is killed at half load: how many requests fail at the two others",
  options: {
    runtime: {
      type: "choice",
      of: ["node", "bun"],
      default: "node",
      description: "Runtime of the nodes",
    },
    seconds: {
      type: "count",
      default: 10,
      description: "Seconds of load after the first five that follow the kill",
    },
    port: { type: "count", default: 7890, description: "Port of the first node" },
    goals: GOALS_OPTION,
  },
});
const { runtime } = values;

const KEYS = 2_000;
const CONNECTIONS = 64;
const WARM_MS = 3_000;
const MEASURE_MS = 4_000;
const BEFORE_MS = 5_000;
const FIRST_MS = 5_000;
const GOAL = 0.001;
/** Longer than the server's deadline. A timeout counts as an error. */
const TIMEOUT_MS = 7_000;
const TICK_MS = 4;

const agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS });
const VALUE = "x".repeat(100);

interface Sent {
  /** Since the kill; negative before it. */
  readonly atMs: number;
  readonly tookMs: number;
  /** "" when it succeeded. */
  readonly error: string;
}

let count = 0;

/** Alternates gets and puts, round robin over the ports. Resolves with the error, or "". Never rejects. */
function send(ports: readonly number[]): Promise<string> {
  const number = count++;
  const isPut = number % 2 === 0;
  const port = ports[(number >> 1) % ports.length];
  const path = `/v1/kv/default/key-${Math.floor(Math.random() * KEYS)}`;
  return new Promise((resolve) => {
    const sent = request(
      { agent, host: "127.0.0.1", port, path, method: isPut ? "PUT" : "GET", timeout: TIMEOUT_MS },
      (response) => {
        const status = response.statusCode ?? 0;
        response.resume();
        response.once("end", () => resolve(status === 200 || status === 204 ? "" : String(status)));
        response.once("error", (error) => resolve(error.message));
      },
    );
    sent.once("timeout", () => sent.destroy(new Error("request timed out")));
    sent.once("error", (error) => resolve(error.message));
    sent.end(isPut ? VALUE : undefined);
  });
}

/** Every key exists before gets are counted. */
async function fill(port: number): Promise<void> {
  const value = Buffer.from(VALUE).toString("base64");
  for (let at = 0; at < KEYS; at += 1_000) {
    const ops = Array.from({ length: 1_000 }, (_, i) => ({
      op: "put",
      key: `key-${at + i}`,
      value,
    }));
    const response = await fetch(`http://127.0.0.1:${port}/v1/batch/default`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ ops }),
    });
    const { results } = (await response.json()) as { results: { status: number }[] };
    if (results.some(({ status }) => status !== 204)) throw new Error("Cannot fill the cluster");
  }
}

/** Peak throughput in a closed loop, in requests per second. */
async function peakThroughput(ports: readonly number[], forMs: number): Promise<number> {
  const endMs = performance.now() + forMs;
  let answered = 0;
  const client = async (): Promise<void> => {
    while (performance.now() < endMs) {
      if ((await send(ports)) === "") answered++;
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, client));
  return (answered * 1000) / forMs;
}

/** Sends in an open loop at this rate. Calls `onKill` once, after BEFORE_MS. */
async function atRate(
  ports: readonly number[],
  perSecond: number,
  forMs: number,
  onKill: () => Promise<void>,
): Promise<Sent[]> {
  const startMs = performance.now();
  const results: Promise<Sent>[] = [];
  let killMs = Number.POSITIVE_INFINITY;
  let killed: Promise<void> | null = null;
  for (;;) {
    const nowMs = performance.now() - startMs;
    if (nowMs >= BEFORE_MS && killed === null) {
      killMs = performance.now();
      killed = onKill();
    }
    if (nowMs >= forMs) break;
    for (let due = (nowMs * perSecond) / 1000; results.length < due; ) {
      const sentMs = performance.now();
      const answered = send(ports);
      results.push(
        answered.then((error) => ({
          atMs: sentMs - (Number.isFinite(killMs) ? killMs : startMs + BEFORE_MS),
          tookMs: performance.now() - sentMs,
          error,
        })),
      );
    }
    await new Promise((wake) => setTimeout(wake, TICK_MS));
  }
  await killed;
  return Promise.all(results);
}

function line(title: string, sent: readonly Sent[]): string {
  const took = sent.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  const at = (share: number): string => (took[Math.floor(took.length * share)] ?? 0).toFixed(1);
  const errors = sent.filter(({ error }) => error !== "").length;
  const rate = ((errors / Math.max(1, sent.length)) * 100).toFixed(3);
  return `${title.padEnd(22)} ${String(sent.length).padStart(7)} requests  ${String(errors).padStart(4)} errors (${rate} %)  p50 ${at(0.5)} ms  p99 ${at(0.99)} ms  max ${at(0.9999)} ms`;
}

async function measure(workspace: Workspace): Promise<boolean> {
  const nodes = workspace.cluster(runtime, "half", values.port);
  const [first, second, dying] = nodes;
  if (first === undefined || second === undefined || dying === undefined) return false;
  try {
    await Promise.all(nodes.map((node) => node.start()));
    const all = nodes.map((node) => node.port);
    const alive = [first.port, second.port];
    await fill(first.port);
    await peakThroughput(all, WARM_MS);
    const most = await peakThroughput(alive, MEASURE_MS);
    const half = most / 2;
    console.log(
      `${runtime}: at most ${Math.round(most)} requests/s at two of three nodes; now ${Math.round(half)}/s`,
    );
    const forMs = BEFORE_MS + FIRST_MS + values.seconds * 1000;
    const sent = await atRate(alive, half, forMs, () => dying.kill());
    const within = (fromMs: number, toMs: number): Sent[] =>
      sent.filter(({ atMs }) => atMs >= fromMs && atMs < toMs);
    const [early, late] = [within(0, FIRST_MS), within(FIRST_MS, Number.POSITIVE_INFINITY)];
    console.log(line("before the kill", within(Number.NEGATIVE_INFINITY, 0)));
    for (let at = 0; at < FIRST_MS; at += 1_000) {
      console.log(line(`second ${at / 1_000 + 1} after it`, within(at, at + 1_000)));
    }
    console.log(line("first 5 s", early));
    console.log(line("after that", late));
    const reasons = new Set(sent.filter(({ error }) => error !== "").map(({ error }) => error));
    if (reasons.size > 0) console.log(`errors: ${[...reasons].join(", ")}`);
    const failed = (of: readonly Sent[]): number => of.filter(({ error }) => error !== "").length;
    const ok = failed(early) < early.length * GOAL && failed(late) === 0;
    console.log(
      ok
        ? "goal reached: below 0.1 % in the first 5 s, none after"
        : "GOAL MISSED: want below 0.1 % in the first 5 s, none after",
    );
    return ok;
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
    agent.destroy();
  }
}

const workspace = new Workspace();
try {
  const missed = (await measure(workspace)) ? 0 : 1;
  process.exitCode = exitCodeOf({ failed: 0, missed }, values.goals);
} finally {
  workspace.remove();
}
