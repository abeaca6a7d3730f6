/**
 * Merges the metrics of a machine's members into those of one node, without adding a label.
 *
 * A plain sum of counters would fall whenever a member restarts or misses a scrape. Prometheus would take that for a
 * reset, and count all that the other members have ever done once more. So each total here only grows, by what a
 * member has counted since its previous report. That needs one keeper that outlives the members: their supervisor.
 */
import type { Metric, ScalarMetric } from "../../core/base/metrics.ts";
import { GAUGE_RULES } from "./gauge-rules.ts";

/** By name and labels. */
type Series = Map<string, Metric>;

interface Report {
  /** The counters and histograms of the member's current process. */
  readonly counted: Series;
  readonly gauges: readonly ScalarMetric[];
}

export class MergedMetrics {
  readonly #totals: Series = new Map();
  readonly #reports = new Map<number, Report>();

  /** REQUIRES: a member's reports come in order, with `noteExit` between those of two processes. */
  record(member: number, metrics: readonly Metric[]): void {
    const before: Series = this.#reports.get(member)?.counted ?? new Map();
    const counted: Series = new Map();
    const gauges: ScalarMetric[] = [];
    for (const metric of metrics) {
      if (metric.type === "gauge") gauges.push(metric);
      else counted.set(seriesOf(metric), metric);
    }
    this.#reports.set(member, { counted, gauges });
    for (const [series, metric] of counted) {
      this.#totals.set(series, grown(this.#totals.get(series), before.get(series), metric));
    }
    // A series such as that of a deleted namespace ends when the last member drops it.
    const isShown = (series: string): boolean =>
      [...this.#reports.values()].some((report) => report.counted.has(series));
    for (const series of before.keys()) {
      if (!counted.has(series) && !isShown(series)) this.#totals.delete(series);
    }
  }

  /** The member's next process counts from 0. `isFinal`: there will be none, and its data is gone. */
  noteExit(member: number, isFinal: boolean): void {
    const gauges = this.#reports.get(member)?.gauges ?? [];
    const stored = gauges.filter(({ name }) => !isFinal && GAUGE_RULES[name] === "stored");
    this.#reports.set(member, { counted: new Map(), gauges: stored });
  }

  /** `up` are the members whose last reports still hold. The first that has made one gives its view of the cluster. */
  collect(up: readonly number[]): Metric[] {
    const observer = up.find((member) => (this.#reports.get(member)?.counted.size ?? 0) > 0);
    const merged = new Map<string, ScalarMetric>();
    for (const [member, { gauges }] of this.#reports) {
      for (const metric of gauges) {
        const rule = GAUGE_RULES[metric.name] ?? "view";
        if (rule === "machine") continue;
        if (rule === "view" && member !== observer) continue;
        if (rule !== "stored" && !up.includes(member)) continue;
        const series = seriesOf(metric);
        const other = merged.get(series)?.value;
        const value = other === undefined ? metric.value : COMBINE[rule](other, metric.value);
        merged.set(series, { ...metric, value });
      }
    }
    return [...merged.values(), ...this.#totals.values()];
  }
}

const add = (a: number, b: number): number => a + b;
const COMBINE = { sum: add, stored: add, max: Math.max, min: Math.min, view: Math.max } as const;

function seriesOf({ name, labels }: Metric): string {
  return labels === undefined ? name : name + JSON.stringify(labels);
}

/** The total, after one member's figure has gone from `before` to `now`. */
function grown(total: Metric | undefined, before: Metric | undefined, now: Metric): Metric {
  // A series can also begin anew within a process, as when a namespace is deleted and its name is used again.
  const since = before !== undefined && before.value <= now.value ? before : undefined;
  const value = (total?.value ?? 0) + (now.value - (since?.value ?? 0));
  if (now.type !== "histogram") return { ...now, value };
  const counts = now.counts.map(
    (count, bucket) => countOf(total, bucket) + Math.max(0, count - countOf(since, bucket)),
  );
  return { ...now, value, counts };
}

function countOf(metric: Metric | undefined, bucket: number): number {
  return metric?.type === "histogram" ? (metric.counts[bucket] ?? 0) : 0;
}
