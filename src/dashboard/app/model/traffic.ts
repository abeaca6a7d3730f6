/** Turns readings of the members' counters into rates and percentiles. */
import type { MemberTraffic } from "../../../cluster/traffic.ts";

/** Requests per second, and latencies in ms, which are undefined without requests. */
export interface Rates {
  reads: number;
  writes: number;
  batches: number;
  clientErrors: number;
  serverErrors: number;
  p50: number | undefined;
  p99: number | undefined;
}

/** Without `other`, which is health checks, metrics and this page's own polls. */
const GROUPS: Readonly<Record<string, "reads" | "writes" | "batches">> = {
  get: "reads",
  list: "reads",
  watch: "reads",
  put: "writes",
  delete: "writes",
  add: "writes",
  touch: "writes",
  take: "writes",
  batch: "batches",
  transaction: "batches",
};

/** Counts the members that answered both times and did not restart in between. Undefined if there is none. */
export function ratesBetween(
  before: readonly MemberTraffic[],
  after: readonly MemberTraffic[],
): Rates | undefined {
  const rates = { reads: 0, writes: 0, batches: 0, clientErrors: 0, serverErrors: 0 };
  const histogram = new Map<number, number>();
  let members = 0;
  for (const now of after) {
    const old = before.find(({ id }) => id === now.id);
    if (now.status !== "ok" || old?.status !== "ok") continue;
    const seconds = (now.uptimeMs - old.uptimeMs) / 1000;
    if (old.incarnation !== now.incarnation || seconds <= 0) continue;
    members++;
    for (const { name, clientErrors, serverErrors, buckets } of now.operations) {
      const group = GROUPS[name];
      if (group === undefined) continue;
      const earlier = old.operations.find((each) => each.name === name);
      rates.clientErrors += (clientErrors - (earlier?.clientErrors ?? 0)) / seconds;
      rates.serverErrors += (serverErrors - (earlier?.serverErrors ?? 0)) / seconds;
      for (const [index, total] of buckets.entries()) {
        const count = total - (earlier?.buckets[index] ?? 0);
        const boundMs = now.boundsMs[index] ?? Number.POSITIVE_INFINITY;
        rates[group] += count / seconds;
        histogram.set(boundMs, (histogram.get(boundMs) ?? 0) + count);
      }
    }
  }
  if (members === 0) return undefined;
  return { ...rates, p50: quantile(histogram, 0.5), p99: quantile(histogram, 0.99) };
}

/** Interpolates within a bucket. The last bucket has no upper bound, so it yields its lower one. */
function quantile(histogram: ReadonlyMap<number, number>, share: number): number | undefined {
  let rank = share * [...histogram.values()].reduce((sum, count) => sum + count, 0);
  let lower = 0;
  for (const [upper, count] of [...histogram].sort(([a], [b]) => a - b)) {
    if (count > 0 && rank <= count)
      return Number.isFinite(upper) ? lower + ((upper - lower) * rank) / count : lower;
    rank -= count;
    lower = upper;
  }
  return undefined;
}

export const pairName = (a: string, b: string): string =>
  a === b ? `within ${a}` : [a, b].sort().join(" ↔ ");

/** The median round trip in ms by `pairName`, over the measurements of both sides. */
export function roundTrips(members: readonly MemberTraffic[]): Map<string, number> {
  const measured = members.flatMap((member) =>
    member.status === "ok"
      ? member.roundTrips.map(({ region, ms }) => ({ pair: pairName(member.region, region), ms }))
      : [],
  );
  const pairs = Map.groupBy(
    measured.sort((a, b) => a.ms - b.ms),
    ({ pair }) => pair,
  );
  return new Map([...pairs].map(([pair, all]) => [pair, all[(all.length - 1) >> 1]?.ms ?? 0]));
}
