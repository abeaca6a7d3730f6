/** How long operations have queued, and how many never started, by namespace. */
import { NAMESPACE_LABELS_MAX } from "../../core/base/limits.ts";
import type { Metric } from "../../core/base/metrics.ts";
import type { WaitOutcome } from "./wait-queue.ts";

/** Stands for unknown namespaces, and for those beyond the limit of labels. No namespace can have this name. */
export const OTHER = "(other)";
const BOUNDS_SECONDS = [0.001, 0.01, 0.1, 0.5, 1, 2.5];

interface Waits extends Record<Exclude<WaitOutcome, "started">, number> {
  seconds: number;
  readonly buckets: number[];
}

export class AdmissionMetrics {
  /** A namespace gets its label when it first queues, and keeps it until the node stops. */
  readonly #waits = new Map<string, Waits>([[OTHER, noWaits()]]);

  note(namespace: string, outcome: WaitOutcome, waitedMs: number): void {
    const waits = this.#waitsOf(namespace);
    if (outcome !== "started") {
      waits[outcome]++;
      return;
    }
    const seconds = waitedMs / 1000;
    let bucket = 0;
    while (seconds > (BOUNDS_SECONDS[bucket] ?? seconds)) bucket++;
    waits.buckets[bucket] = (waits.buckets[bucket] ?? 0) + 1;
    waits.seconds += seconds;
  }

  #waitsOf(namespace: string): Waits {
    const known = this.#waits.get(namespace);
    if (known !== undefined) return known;
    if (this.#waits.size > NAMESPACE_LABELS_MAX) return this.#waitsOf(OTHER);
    const waits = noWaits();
    this.#waits.set(namespace, waits);
    return waits;
  }

  collect(): Metric[] {
    const each = (metricOf: (waits: Waits) => Metric): Metric[] =>
      [...this.#waits].map(([namespace, waits]) => ({ ...metricOf(waits), labels: { namespace } }));
    return [
      ...each(({ seconds, buckets }) => ({
        name: "gyre_admission_wait_seconds",
        help: "Time in the queue, of the operations that queued and then started.",
        type: "histogram",
        value: seconds,
        bounds: BOUNDS_SECONDS,
        counts: [...buckets],
      })),
      ...each(({ expired }) => ({
        name: "gyre_admission_refused_total",
        help: "Operations refused as overloaded: they could not start in time, or memory was short.",
        type: "counter",
        value: expired,
      })),
      ...each(({ gone }) => ({
        name: "gyre_admission_abandoned_total",
        help: "Operations dropped from the queue, because their client had gone.",
        type: "counter",
        value: gone,
      })),
    ];
  }
}

function noWaits(): Waits {
  return { expired: 0, gone: 0, seconds: 0, buckets: [0, ...BOUNDS_SECONDS.map(() => 0)] };
}
