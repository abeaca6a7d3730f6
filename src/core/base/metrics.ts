/**
 * Metrics as plain values. Each component exposes a MetricSource, and the HTTP layer renders them as Prometheus text.
 * Sources are read only on a scrape, so counting is a plain addition.
 */

export type MetricLabels = Readonly<Record<string, string>>;

interface MetricHead {
  /** `gyre_` + subject + unit, such as `gyre_commit_seconds`; counters end in `_total`. */
  readonly name: string;
  /** One line for the operator. */
  readonly help: string;
  readonly labels?: MetricLabels;
}

export interface ScalarMetric extends MetricHead {
  readonly type: "counter" | "gauge";
  readonly value: number;
}

export interface HistogramMetric extends MetricHead {
  readonly type: "histogram";
  /** Sum of all observed values, in the unit of the name. */
  readonly value: number;
  /** Upper bounds, ascending, without +Inf. */
  readonly bounds: readonly number[];
  /** Observations per bucket, not cumulative. One longer than `bounds`: the last bucket is the overflow. */
  readonly counts: readonly number[];
}

export type Metric = ScalarMetric | HistogramMetric;

/** Metrics with the same name must be adjacent and differ in labels. Called on each scrape; must not block. */
export type MetricSource = () => readonly Metric[];

/** A component's counters by field: the metric name without `gyre_` and `_total`, and its help text. */
export type CountTable = Readonly<Record<string, readonly [name: string, help: string]>>;

export type Counts<Table extends CountTable> = { -readonly [Field in keyof Table]: number };

export function zeros<Table extends CountTable>(table: Table): Counts<Table> {
  return Object.fromEntries(Object.keys(table).map((field) => [field, 0])) as Counts<Table>;
}

/** In the order of the table. */
export function countMetrics<Table extends CountTable>(
  table: Table,
  counts: Readonly<Counts<Table>>,
): Metric[] {
  return Object.entries(table).map(([field, [name, help]]) =>
    counter(name, help, counts[field] as number),
  );
}

export function counter(name: string, help: string, value: number): Metric {
  return { type: "counter", name: `gyre_${name}_total`, help, value };
}

export function gauge(name: string, help: string, value: number, labels?: MetricLabels): Metric {
  return { type: "gauge", name: `gyre_${name}`, help, value, ...(labels && { labels }) };
}

/** Collects durations for a histogram in seconds. */
export class Durations {
  readonly #bounds: readonly number[];
  readonly #counts: number[];
  #seconds = 0;

  constructor(boundsSeconds: readonly number[]) {
    this.#bounds = boundsSeconds;
    this.#counts = new Array<number>(boundsSeconds.length + 1).fill(0);
  }

  record(durationMs: number): void {
    const seconds = durationMs / 1000;
    const within = this.#bounds.findIndex((bound) => seconds <= bound);
    const bucket = within < 0 ? this.#bounds.length : within;
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1;
    this.#seconds += seconds;
  }

  histogram(name: string, help: string): Metric {
    const counts = [...this.#counts];
    return { type: "histogram", name, help, value: this.#seconds, bounds: this.#bounds, counts };
  }
}
