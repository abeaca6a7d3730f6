/** How long operations have queued, and how many never started, by namespace. */
import { NAMESPACE_LABELS_MAX } from "../../core/base/limits.ts";
import { Durations, type Metric } from "../../core/base/metrics.ts";
import type { WaitOutcome } from "./wait-queue.ts";

/** Stands for unknown namespaces, and for those beyond the limit of labels. No namespace can have this name. */
export const OTHER = "(other)";
const BOUNDS_SECONDS = [0.001, 0.01, 0.1, 0.5, 1, 2.5];

interface Waits extends Record<Exclude<WaitOutcome, "started">, number> {
  readonly started: Durations;
}

export class AdmissionMetrics {
  /** A namespace gets its label when it first queues, and keeps it until the node stops. */
  readonly #waits = new Map<string, Waits>([[OTHER, noWaits()]]);

  note(namespace: string, outcome: WaitOutcome, waitedMs: number): void {
    const waits = this.#waitsOf(namespace);
    if (outcome === "started") waits.started.record(waitedMs);
    else waits[outcome]++;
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
      ...each(({ started }) =>
        started.histogram(
          "gyre_admission_wait_seconds",
          "Time in the queue, of the operations that queued and then started.",
        ),
      ),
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
  return { expired: 0, gone: 0, started: new Durations(BOUNDS_SECONDS) };
}
