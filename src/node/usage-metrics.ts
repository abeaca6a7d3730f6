/** The usage of namespaces in `/metrics`. The oldest ones have their own label, so that all nodes choose the same. */
import { countsOf, type OperationCounts, type UsageRow } from "../cluster/usage/usage-messages.ts";
import { NAMESPACE_LABELS_MAX } from "../core/base/limits.ts";
import { counter, gauge, type Metric } from "../core/base/metrics.ts";
import { OTHER } from "../service/admission/admission-metrics.ts";

interface NamespaceFigures {
  readonly id: number;
  readonly name: string;
  readonly size: Pick<UsageRow, "keys" | "bytes" | "expiredBytes"> | undefined;
  readonly totals: OperationCounts;
  readonly bytesMax: number | null;
}

const KINDS = { reads: "read", writes: "write", lists: "list" } as const;
const REASONS = { rateLimited: "rate_limited", quotaExceeded: "quota_exceeded" } as const;

export class UsageMetrics {
  /** A counter must not fall when one of the namespaces behind it is deleted, or gets its own label. */
  #othersTotals = countsOf(() => 0);
  /** What each of them has added to that so far. */
  #added = new Map<number, OperationCounts>();

  /** REQUIRES: in the order of their creation. */
  collect(namespaces: readonly NamespaceFigures[]): Metric[] {
    const labelled = namespaces.slice(0, NAMESPACE_LABELS_MAX);
    const others = namespaces.slice(NAMESPACE_LABELS_MAX);
    if (others.length > 0) labelled.push(this.#sumOf(others));
    return labelled.flatMap(metricsOf);
  }

  #sumOf(others: readonly NamespaceFigures[]): NamespaceFigures {
    const sum = (of: (one: NamespaceFigures) => number) =>
      others.reduce((all, one) => all + of(one), 0);
    const totals = countsOf(
      (name) =>
        this.#othersTotals[name] +
        sum((one) => one.totals[name] - (this.#added.get(one.id)?.[name] ?? 0)),
    );
    this.#othersTotals = totals;
    this.#added = new Map(others.map((one) => [one.id, { ...one.totals }]));
    const size = {
      keys: sum((one) => one.size?.keys ?? 0),
      bytes: sum((one) => one.size?.bytes ?? 0),
      expiredBytes: sum((one) => one.size?.expiredBytes ?? 0),
    };
    return { id: 0, name: OTHER, size, totals, bytesMax: null };
  }
}

function metricsOf({ name: namespace, size, totals, bytesMax }: NamespaceFigures): Metric[] {
  const labelled = (metric: Metric, labels = {}): Metric => ({
    ...metric,
    labels: { namespace, ...labels },
  });
  const counters = (name: string, help: string, label: string, values: object): Metric[] =>
    Object.entries(values).map(([field, value]) =>
      labelled(counter(name, help, totals[field as keyof OperationCounts]), { [label]: value }),
    );
  const sum = "The sum over all nodes is one copy.";
  const expired = `Bytes of expired keys and values that are still stored. ${sum}`;
  const quota = gauge("namespace_quota_bytes", "The setting bytesMax.", bytesMax ?? 0);
  return [
    labelled(gauge("namespace_keys", `Live keys that this node counts. ${sum}`, size?.keys ?? 0)),
    labelled(gauge("namespace_bytes", `Bytes of those keys and values. ${sum}`, size?.bytes ?? 0)),
    labelled(gauge("namespace_expired_bytes", expired, size?.expiredBytes ?? 0)),
    ...(bytesMax === null ? [] : [labelled(quota)]),
    ...counters("namespace_operations", "Operations within the namespace's limits.", "kind", KINDS),
    ...counters("namespace_refused", "Operations refused for one of them.", "reason", REASONS),
  ];
}
