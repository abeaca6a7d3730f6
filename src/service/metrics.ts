/** Request counts and latencies by operation, shared by all interfaces. */
import type { RequestTotals } from "../cluster/traffic.ts";
import type { Metric } from "../core/base/metrics.ts";
import type { Clock } from "../env/clock.ts";

const OPERATIONS = [
  "get",
  "put",
  "delete",
  "add",
  "touch",
  "take",
  "list",
  "watch",
  "batch",
  "transaction",
  "other",
] as const;
export type OperationLabel = (typeof OPERATIONS)[number];

/** From half a millisecond (a cache hit) to the default timeout. */
const BOUNDS_SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5];
const CLASSES = 6;

export class OperationMetrics {
  readonly #clock: Clock;
  readonly #requests = new Float64Array(OPERATIONS.length * CLASSES);
  readonly #buckets = OPERATIONS.map(() => new Float64Array(BOUNDS_SECONDS.length + 1));
  readonly #seconds = new Float64Array(OPERATIONS.length);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * An interface calls this once per response, so that requests which it refuses itself count too. The hundreds digit
   * of `status` becomes the label: 2 for success, 4 for a client error, 5 for a server error.
   */
  count(operation: OperationLabel, status: number, startedMs: number): void {
    const index = OPERATIONS.indexOf(operation);
    const cell = index * CLASSES + Math.floor(status / 100);
    this.#requests[cell] = (this.#requests[cell] ?? 0) + 1;
    const seconds = (this.#clock.monotonicMs() - startedMs) / 1000;
    this.#seconds[index] = (this.#seconds[index] ?? 0) + seconds;
    let bucket = 0;
    while (bucket < BOUNDS_SECONDS.length && seconds > (BOUNDS_SECONDS[bucket] as number)) bucket++;
    const buckets = this.#buckets[index] as Float64Array;
    buckets[bucket] = (buckets[bucket] ?? 0) + 1;
  }

  totals(): RequestTotals {
    const operations = OPERATIONS.map((name, index) => ({
      name,
      clientErrors: this.#requests[index * CLASSES + 4] ?? 0,
      serverErrors: this.#requests[index * CLASSES + 5] ?? 0,
      buckets: Array.from(this.#buckets[index] ?? []),
    }));
    return {
      boundsMs: BOUNDS_SECONDS.map((seconds) => seconds * 1000),
      operations: operations.filter(({ buckets }) => buckets.some((count) => count > 0)),
    };
  }

  collect(): readonly Metric[] {
    const metrics: Metric[] = [];
    OPERATIONS.forEach((operation, index) => {
      for (let status = 1; status < CLASSES; status++) {
        const value = this.#requests[index * CLASSES + status] ?? 0;
        if (value === 0 && status !== 2) continue;
        metrics.push({
          name: "gyre_http_requests_total",
          help: "Client requests served.",
          type: "counter",
          labels: { operation, status: `${status}xx` },
          value,
        });
      }
      metrics.push({
        name: "gyre_http_request_duration_seconds",
        help: "Time in this node from the parsed request head to the response.",
        type: "histogram",
        labels: { operation },
        value: this.#seconds[index] ?? 0,
        bounds: BOUNDS_SECONDS,
        counts: Array.from(this.#buckets[index] ?? []),
      });
    });
    return metrics;
  }
}
