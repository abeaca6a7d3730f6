/**
 * Three regions, 200 ms apart and with the shortest grace period, take data that dies as fast as it is written:
 * short-lived keys, deletes, locks, and the windows of limiters and counters. The rate is half of the measured peak. A
 * mirror follows a part of the keys, and one node restarts early. In the second half, nothing may grow any more.
 *
 * Run it on an otherwise idle machine. The peak is measured before anything is reaped, and reaping then takes 30 % of
 * each node's time, so little is spare. Each minute's line shows how much processor time the nodes got, and whether the
 * machine has become slower since the peak.
 *
 *     npm run campaign -- churn [--runtime node|bun|deno] [--minutes 25]
 */
import { statSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { createClient, type GyreClient } from "../../src/client/client.ts";
import { GyreError } from "../../src/client/contract/errors.ts";
import { tryLock } from "../../src/client/coordination/lock.ts";
import { createRateLimiter, type RateLimiter } from "../../src/client/coordination/rate-limit.ts";
import { MESSAGE_LIFE_MS } from "../../src/core/base/limits.ts";
import { readCommandLine } from "../support/command-line.ts";
import { bundledCommand, RUNTIMES } from "../support/harness/dev-cluster.ts";
import { ask } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { MachineSpeed } from "../support/machine-speed.ts";

const REGIONS = ["eu", "us", "ap"];
/** The keys of one visit. It also has a lock, a limiter's window, a counter and a mirrored key. */
const KEYS = { expiring: 76, deleted: 20 };
const ROWS_PER_VISIT = KEYS.expiring + KEYS.deleted + 4;
const TTL_SECONDS = 5;
/** The peak is the best rate of these stages. They end once the cluster fails visits. */
const PEAK = { clients: [8, 16, 24, 32, 48, 64, 96, 128], stageMs: 10_000 };
const SAMPLE_MS = 5_000;
const PROBE_EVERY_MS = 2_000;
/** From the peak of the third quarter to that of the last. Without reaping, rows would grow by a third. */
const GROWTH_MAX = 0.1;
/** A dead row waits for about five minutes, and then for the next walk. */
const ROW_LIFE_MAX_SECONDS = 600;
/** Rows that stay level mean nothing if the cluster refuses the load. */
const FAILED_SHARE_MAX = 0.01;
/** Nor if a busy machine has lowered the peak so far that any reaper would keep up. */
const ROWS_PER_SECOND_MIN = 500;
const LASTING_KEYS = Array.from({ length: 10 }, (_, i) => `online:lasting-${i}`);
/** A mirror that takes longer once the load has ended is stuck. */
const CATCH_UP_MAX_MS = 300_000;
const MEASURES = ["rows", "file bytes", "memory bytes"] as const;

type Sizes = Readonly<Record<(typeof MEASURES)[number] | "processor seconds", number>>;

const { runtime, minutes } = await readCommandLine({
  name: "npm run campaign -- churn",
  description: "Three distant regions take short-lived data, and must stop growing",
  options: {
    runtime: { type: "choice", of: RUNTIMES, default: "node", description: "Runtime of the nodes" },
    minutes: {
      type: "count",
      default: 25,
      description: "Length of the load. Sizes need ten minutes to level off",
    },
  },
});

const cluster = new ServeCluster({
  nodes: REGIONS.length,
  regions: REGIONS,
  program: () => bundledCommand(runtime),
  wanDelayMs: 100,
  flags: ["--grace-ms", String(MESSAGE_LIFE_MS)],
});
const visits = { begun: 0, done: 0, failed: 0, lastError: "" };
/** The failed visits since the last report, by error code. */
const failuresByCode = new Map<string, number>();
const speed = new MachineSpeed();
let probeAtPeakMs = Number.NaN;
const limiters = new Map<GyreClient, RateLimiter>();
const verdicts: boolean[] = [];

function check(isMet: boolean, claim: string): void {
  verdicts.push(isMet);
  console.log(`${isMet ? "ok    " : "FAILED"} ${claim}`);
}

async function writeKeys(client: GyreClient, id: string): Promise<void> {
  const named = (prefix: string, length: number) =>
    Array.from({ length }, () => `${prefix}:${crypto.randomUUID()}`);
  const expiring = [`online:${id}`, ...named("session", KEYS.expiring)];
  const deleted = named("job", KEYS.deleted);
  const put = { op: "put", text: "x".repeat(100) } as const;
  const puts = await client.batch([
    ...deleted.map((key) => ({ ...put, key })),
    ...expiring.map((key) => ({ ...put, key, ttl: TTL_SECONDS })),
  ]);
  const deletes = await client.batch(deleted.map((key) => ({ op: "delete", key })));
  const refused = [...puts, ...deletes].find(({ status }) => status >= 300);
  if (refused !== undefined)
    throw new Error(JSON.stringify(refused), { cause: refused.error?.["code"] });
}

async function visit(clients: readonly GyreClient[]): Promise<void> {
  const client = clients[visits.begun++ % clients.length] as GyreClient;
  const id = crypto.randomUUID();
  const atomic = { namespace: "atomic" };
  const options = {
    ...atomic,
    algorithm: "fixed",
    prefix: "limit:",
    limit: 5,
    windowSeconds: TTL_SECONDS,
  } as const;
  const limiter = limiters.get(client) ?? createRateLimiter(client, options);
  limiters.set(client, limiter);
  const outcomes = await Promise.allSettled([
    writeKeys(client, id),
    tryLock(client, `lock:${id}`, atomic).then((lock) => lock?.release()),
    limiter.limit(id),
    client.add(id, 1, { namespace: "counters" }),
  ]);
  const failure = outcomes.find((outcome) => outcome.status === "rejected");
  visits[failure === undefined ? "done" : "failed"]++;
  if (failure !== undefined) noteFailure(failure.reason);
}

function noteFailure(error: Error): void {
  visits.lastError = String(error);
  const refusal = error instanceof GyreError ? error.code : error.cause;
  const code = typeof refusal === "string" ? refusal : error.name;
  failuresByCode.set(code, (failuresByCode.get(code) ?? 0) + 1);
}

/** Visits a second. */
async function measurePeak(clients: readonly GyreClient[]): Promise<number> {
  const loops: Promise<void>[] = [];
  let [peak, isOver] = [0, false];
  const loop = async (): Promise<void> => {
    while (!isOver) await visit(clients);
  };
  for (const count of PEAK.clients) {
    const before = visits.done;
    while (loops.length < count) loops.push(loop());
    await pause(PEAK.stageMs);
    const rate = (1_000 * (visits.done - before)) / PEAK.stageMs;
    console.log(`${count} clients: ${rate} visits a second ${visits.lastError}`);
    if (rate < peak && visits.failed > 0) break;
    peak = Math.max(peak, rate);
  }
  isOver = true;
  await Promise.all(loops);
  probeAtPeakMs = speed.takeMedianMs();
  return peak;
}

/** Visits start on time, however long the earlier ones take. */
async function load(
  clients: readonly GyreClient[],
  perSecond: number,
  forMs: number,
): Promise<void> {
  Object.assign(visits, { begun: 0, done: 0, failed: 0, lastError: "" });
  failuresByCode.clear();
  const beganMs = performance.now();
  for (let passedMs = 0; passedMs < forMs; passedMs = performance.now() - beganMs) {
    while (visits.begun < (perSecond * passedMs) / 1_000) void visit(clients);
    await pause(100);
  }
  while (visits.done + visits.failed < visits.begun) await pause(100);
}

async function sizesOf(index: number): Promise<Sizes> {
  const { status, body } = await ask(`${cluster.node(index).url}/metrics`);
  // Its sizes are then NaN, which fails the checks of this quarter.
  if (status !== 200) console.log(`${REGIONS[index]} has refused /metrics: ${String(body)}`);
  const metric = (name: string): number =>
    Number(new RegExp(`^${name} (\\S+)`, "m").exec(String(body))?.[1]);
  const bytesOf = (name: string): number =>
    statSync(join(cluster.dataOf(index), name), { throwIfNoEntry: false })?.size ?? 0;
  return {
    rows: metric("gyre_rows"),
    "file bytes": bytesOf("gyre.db") + bytesOf("gyre.db-wal"),
    "memory bytes": metric("process_resident_memory_bytes"),
    "processor seconds": metric("process_cpu_seconds_total"),
  };
}

function report(sizes: readonly Sizes[]): void {
  const shown = [...MEASURES, "processor seconds" as const].map(
    (name) => `${name} ${sizes.map((one) => Math.round(one[name])).join(" ")}`,
  );
  speed.sample();
  const relativeSpeed = (probeAtPeakMs / speed.takeMedianMs()).toFixed(2);
  const codes = [...failuresByCode].map(([code, count]) => `, ${count} new with ${code}`).join("");
  failuresByCode.clear();
  console.log(
    `${Math.round(process.uptime())} s: ${shown.join("; ")}; ` +
      `machine speed ${relativeSpeed}; ${visits.failed} visits failed${codes}`,
  );
}

/** The sizes of all nodes, every few seconds. */
async function sample(untilMs: number): Promise<Sizes[][]> {
  const samples: Sizes[][] = [];
  do {
    const sizes = await Promise.all(REGIONS.map((_, index) => sizesOf(index)));
    if (samples.push(sizes) % (60_000 / SAMPLE_MS) === 1) report(sizes);
    await pause(SAMPLE_MS);
  } while (performance.now() < untilMs);
  return samples;
}

async function observe(perSecond: number, forMs: number): Promise<void> {
  const beganMs = performance.now();
  await sample(beganMs + forMs / 12);
  await cluster.node(1).stop();
  await cluster.restart(1);
  await sample(beganMs + forMs / 2);
  const quarters = [await sample(beganMs + 0.75 * forMs), await sample(beganMs + forMs)];
  const rowsMax = Math.round(perSecond * ROWS_PER_VISIT * ROW_LIFE_MAX_SECONDS);
  for (const [index, region] of REGIONS.entries()) {
    for (const name of MEASURES) {
      const peakOf = (samples: Sizes[][]) =>
        Math.max(...samples.map((sizes) => Number(sizes[index]?.[name])));
      const [third = 0, last = 0] = quarters.map(peakOf);
      check(
        last <= (1 + GROWTH_MAX) * third,
        `${region}: ${name} stay level, from ${third} to ${last}`,
      );
      if (name === "rows") check(last <= rowsMax, `${region}: at most ${rowsMax} rows`);
    }
  }
}

const probing = setInterval(() => speed.sample(), PROBE_EVERY_MS);
try {
  await cluster.start();
  const urls = cluster.nodes.map(({ url }) => url);
  const clients = urls.map((_, at) =>
    createClient({ endpoints: [...urls.slice(at), ...urls.slice(0, at)] }),
  );
  const [first, second] = clients as [GyreClient, GyreClient];
  await first.ensureNamespace("atomic", { kind: "atomic" });
  await first.ensureNamespace("counters", { kind: "counters", windowSeconds: TTL_SECONDS });
  // At the node that restarts.
  const mirror = await second.mirror("online:");
  const perSecond = (await measurePeak(clients)) / 2;
  console.log(`half of the peak: ${Math.round(perSecond * ROWS_PER_VISIT)} new rows a second`);
  if (perSecond * ROWS_PER_VISIT < ROWS_PER_SECOND_MIN)
    throw new Error(`The run needs ${ROWS_PER_SECOND_MIN} rows a second. Use a less busy machine.`);
  await Promise.all([
    load(clients, perSecond, minutes * 60_000),
    observe(perSecond, minutes * 60_000),
  ]);
  const { begun, failed, lastError } = visits;
  check(failed < FAILED_SHARE_MAX * begun, `${failed} of ${begun} visits failed ${lastError}`);
  await Promise.all(LASTING_KEYS.map((key) => first.put(key, "x")));
  await pause(2_000 * TTL_SECONDS);
  // On a starved machine the mirror may still be behind, and a read without maxStaleMs would not say so.
  console.log(`the mirror is ${Math.round(mirror.ageMs)} ms old`);
  await mirror.synced({ signal: AbortSignal.timeout(CATCH_UP_MAX_MS) });
  check(
    mirror.keys().sort().join() === LASTING_KEYS.join(),
    "the mirror has exactly the live keys",
  );
  mirror.close();
  const errors = cluster.nodes.flatMap(
    ({ output }) => output.match(/^.*"level":"error".*$/gim) ?? [],
  );
  check(errors.length === 0, `no node logged an error ${errors[0] ?? ""}`);
} finally {
  clearInterval(probing);
  await cluster.close();
}
const failures = verdicts.filter((isMet) => !isMet).length;
console.log(`${verdicts.length - failures} passed, ${failures} failed`);
process.exitCode = failures > 0 ? 1 : 0;
