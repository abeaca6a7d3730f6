/** A quiet namespace beside a loud one. The quiet client has its own thread, so that the loud one cannot delay it. */
import { once } from "node:events";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { whole } from "../bulk/comparison.ts";
import { Clients, type Run } from "./clients.ts";
import { PATIENT_MS } from "./cluster.ts";
import { count, effortOf, failures, quantileMs } from "./figures.ts";
import { type Finding, latency } from "./report.ts";
import type { Effort } from "./sent.ts";
import type { Workload } from "./workload.ts";

export interface Flood {
  readonly kind: "put" | "list" | "batch";
  readonly connections: number;
  /** Each request opens a connection of its own. */
  readonly reconnects?: boolean;
}

export interface Flooded {
  readonly quiet: Run;
  readonly loud: Run;
  readonly efforts: readonly Effort[];
}

const QUIET = { perSecond: 25, connections: 30, warmupRequests: 60 } as const;
const RAMP_MS = 1_000;
const P99_RATIO_MAX = 3;
const VERBS = { put: "putting", list: "listing", batch: "batching" } as const;

export async function flood(
  { kind, connections, reconnects = false }: Flood,
  workloads: { readonly loud: Workload; readonly quiet: Workload },
  seconds: number,
): Promise<Flooded> {
  const worker = new Worker(new URL(import.meta.url), { workerData: workloads.quiet });
  await once(worker, "message");
  const clients = new Clients({ ...workloads.loud, kind }, PATIENT_MS, !reconnects);
  if (!reconnects) await clients.connect(connections);
  worker.postMessage(seconds);
  const before = process.cpuUsage();
  // Read when the load ends, since the wait for its last responses would dilute the share.
  const spent = pause(seconds * 1000).then(() => process.cpuUsage(before));
  const [[quiet], loud] = await Promise.all([
    once(worker, "message"),
    clients.closedLoop(connections, seconds, RAMP_MS),
  ]);
  clients.close();
  const { user, system } = await spent;
  const busyShare = (user + system) / (seconds * 1e6);
  return { quiet, loud, efforts: [effortOf(quiet.samples), { loop: "closed", busyShare }] };
}

/** `usualP99Ms` is the quiet namespace's p99 beside the usual load, or null for that load itself. NaN if it is unknown. */
export function judgeFlood(
  { kind, connections, reconnects }: Flood,
  { quiet, loud }: Flooded,
  usualP99Ms: number | null,
): Finding[] {
  const who = reconnects ? "clients that connect for each put" : `${VERBS[kind]} clients`;
  const beside = `${whole(connections)} ${who}`;
  const failed = failures(quiet.samples);
  const p99Ms = quantileMs(quiet.samples, 0.99);
  const ratio = p99Ms / (usualP99Ms ?? p99Ms);
  const times = usualP99Ms !== null && Number.isFinite(ratio) ? ` (${ratio.toFixed(1)} times)` : "";
  const seconds = loud.samples.reduce((last, s) => Math.max(last, s.dueMs + s.tookMs), 0) / 1000;
  return [
    {
      title: `quiet beside ${beside}: failures, p50, p99`,
      measured: `${failed}, ${latency(quantileMs(quiet.samples, 0.5))}, ${latency(p99Ms)}${times}`,
      goal: {
        text: usualP99Ms === null ? "0" : `0, p99 ${P99_RATIO_MAX} times`,
        isMet: failed === 0 && Number.isFinite(usualP99Ms ?? 0) && ratio <= P99_RATIO_MAX,
      },
    },
    {
      title: `the ${beside}: successes a second, failures`,
      measured: `${whole(count(loud.samples, "ok") / seconds)}, ${whole(failures(loud.samples))}`,
    },
  ];
}

if (!isMainThread && parentPort !== null) {
  const clients = new Clients({ ...(workerData as Workload), kind: "mixed" }, PATIENT_MS);
  await clients.connect(QUIET.connections);
  await clients.send(QUIET.warmupRequests, QUIET.connections);
  parentPort.postMessage("ready");
  const [seconds] = await once(parentPort, "message");
  parentPort.postMessage(await clients.openLoop({ perSecond: QUIET.perSecond, seconds }));
  clients.close();
}
