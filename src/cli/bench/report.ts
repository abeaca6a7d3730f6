/** The result of a benchmark: the document of `--json`, and the same as text. */

import { counted } from "../../core/base/counted.ts";
import type { NamespaceView } from "../../program/remote/views.ts";
import { humanBytes, table, terminalName } from "../../program/text/output.ts";
import { policyText } from "../operate/namespace-settings.ts";
import type { Bin } from "./histogram.ts";
import type { BenchTally, Failure, Measured, Pace } from "./measure.ts";
import { MIXES, type WorkloadName, type WorkloadOptions } from "./workloads.ts";

const QUANTILES = { p50: 500, p90: 900, p99: 990, p999: 999, max: 1000 } as const;
const BAR_COLUMNS = 40;

interface Figures {
  readonly succeeded: number;
  readonly failed: number;
  readonly perSecond: number;
  /** Null if none succeeded. */
  readonly latencyMs: Readonly<Record<string, number>> | null;
  readonly histogram: readonly Bin[];
}

export interface Report {
  readonly workload: WorkloadName;
  readonly records: number;
  readonly valueBytes: number;
  readonly policy: string;
  readonly consistency: string;
  readonly servers: number;
  readonly concurrency: number;
  readonly rate: number | null;
  readonly seconds: number;
  readonly interrupted: boolean;
  readonly total: Figures;
  readonly operations: Readonly<Record<string, Figures>>;
  readonly notFound: number;
  readonly notStarted: number;
  readonly errors: readonly Failure[];
}

interface Setup {
  readonly options: WorkloadOptions;
  readonly pace: Pace;
  readonly namespace: NamespaceView;
  readonly servers: number;
}

export function reportOf({ options, pace, namespace, servers }: Setup, measured: Measured): Report {
  const { counts, durationMs, notStarted } = measured;
  const byName = [...counts.byName].sort(([a], [b]) => Number(b === "read") - Number(a === "read"));
  return {
    workload: options.workload,
    records: options.records,
    valueBytes: options.valueBytes,
    policy: policyText(namespace),
    consistency: options.consistency ?? namespace.consistency,
    servers,
    concurrency: pace.concurrency,
    rate: pace.rate,
    seconds: Math.round(durationMs) / 1000,
    interrupted: durationMs < pace.seconds * 1000,
    total: figuresOf(counts.all, durationMs),
    operations: Object.fromEntries(
      byName.map(([name, tally]) => [name, figuresOf(tally, durationMs)]),
    ),
    notFound: counts.notFound,
    notStarted,
    errors: [...counts.failures.values()],
  };
}

function figuresOf({ latencies, inTime, failed }: BenchTally, durationMs: number): Figures {
  const quantiles = () =>
    Object.entries(QUANTILES).map(([name, permille]) => [name, latencies.quantileMs(permille)]);
  return {
    succeeded: latencies.count,
    failed,
    perSecond: inTime === 0 ? 0 : Math.round((inTime * 10_000) / durationMs) / 10,
    latencyMs:
      latencies.count === 0 ? null : { mean: latencies.meanMs, ...Object.fromEntries(quantiles()) },
    histogram: latencies.bins(),
  };
}

export function reportText(report: Report): string {
  const parts = [setupText(report), figuresText(report), histogramText(report), notesText(report)];
  return parts.filter((part) => part !== "").join("\n");
}

function setupText(report: Report): string {
  const { workload, records, valueBytes, concurrency, rate, seconds } = report;
  const { readPercent, write, distribution } = MIXES[workload];
  const writes = write === null ? "" : `, ${100 - readPercent} % ${write}s`;
  const loop =
    rate === null
      ? `Closed loop with ${counted(concurrency, "caller")}`
      : `Open loop at ${counted(rate, "operation")} a second, at most ${concurrency} at once`;
  const length = report.interrupted ? `interrupted after ${seconds.toFixed(1)}` : `for ${seconds}`;
  return (
    `YCSB workload ${workload.toUpperCase()}: ${readPercent} % reads${writes}, ${distribution} distribution\n` +
    `${counted(records, "record")} of ${humanBytes(valueBytes)}, policy ${report.policy}, consistency ${report.consistency}\n` +
    `${loop}, on ${counted(report.servers, "server")}, ${length} s\n`
  );
}

function figuresText({ operations, total }: Report): string {
  const rows = Object.entries(operations);
  if (rows.length !== 1) rows.push(["total", total]);
  return table(
    ["OPERATION", "SUCCEEDED", "FAILED", "PER SECOND", "P50", "P90", "P99", "P99.9", "MAX"],
    rows.map(([name, { succeeded, failed, perSecond, latencyMs }]) => [
      name,
      ...[succeeded, failed, perSecond < 100 ? perSecond : Math.round(perSecond)].map(String),
      ...Object.keys(QUANTILES).map((each) => (latencyMs ? timeText(latencyMs[each] ?? 0) : "-")),
    ]),
  );
}

function histogramText({ total: { histogram, succeeded } }: Report): string {
  if (succeeded === 0) return "";
  const most = Math.max(...histogram.map(({ count }) => count));
  let sum = 0;
  const rows = histogram.map(({ upToMs, count }) => {
    sum += count;
    // Rounded down, so that only the last row says 100.
    const percent = (Math.floor((sum * 10_000) / succeeded) / 100).toFixed(2);
    const bar = "#".repeat(Math.ceil((count * BAR_COLUMNS) / most));
    return [`<= ${timeText(upToMs)}`, String(count), `${percent} %`.padStart(8), bar];
  });
  return table(["LATENCY", "COUNT", "CUMULATIVE", ""], rows);
}

function notesText({ errors, notFound, notStarted, rate }: Report): string {
  const notes = errors.map(
    ({ code, count, message }) => `${count} failed with ${terminalName(`${code}: ${message}`)}`,
  );
  if (errors.length > 0) notes.push("The latencies are only of the operations that succeeded.");
  if (notFound > 0) {
    notes.push(
      `${counted(notFound, "read")} missed an acknowledged record. Expect that only with --consistency one or while nodes are down.`,
    );
  }
  if (notStarted > 0) {
    notes.push(
      `The rate of ${rate} a second was not sustained: ${counted(notStarted, "operation")} came due and never started,`,
      "so the latencies are too low. Lower --rate, or raise --concurrency.",
    );
  }
  return notes.map((note) => `${note}\n`).join("");
}

function timeText(ms: number): string {
  return ms < 1000 ? `${ms} ms` : `${Number((ms / 1000).toPrecision(3))} s`;
}
