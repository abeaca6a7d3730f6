/** The part of bench/peers.ts with longer values: peak rates, and what saturating puts do to small requests. */
import { Load, type LoadOptions } from "./load.ts";
import { type Costed, printCosts, withCost } from "./peers-costs.ts";
import type { SmallLoad, Store } from "./peers-stores.ts";
import { row } from "./usual.ts";

const SIZES = {
  "4k": { title: "4 KB", bodyBytes: 4_000, connections: 64, keys: 1_000 },
  "64k": { title: "64 KB", bodyBytes: 64_000, connections: 32, keys: 500 },
  "1m": { title: "1 MiB", bodyBytes: 1 << 20, connections: 16, keys: 64 },
} as const;

/** Of gets, and again of puts. */
const SMALL_PER_SECOND = 100;
/** The p99 of small requests beside puts of 1 MiB, as a share of etcd's. */
const P99_GOAL = 0.25;
/** etcd keeps every version, and more rounds would fill its database. */
const ETCD_ROUNDS_MAX = 3;

interface Round {
  readonly puts: Costed;
  readonly gets: Costed;
  readonly smallMs: readonly number[];
  readonly failures: number;
}

async function round(store: Store, small: SmallLoad, long: Partial<LoadOptions>): Promise<Round> {
  const saturate = (method: "GET" | "PUT") => new Load({ ...small(store, method), ...long }).run();
  const gets = await withCost(store, () => saturate("GET"));
  const puts = await withCost(store, () => saturate("PUT"));
  const beside = (["GET", "PUT"] as const).map(
    (method) => new Load({ ...small(store, method), perSecond: SMALL_PER_SECOND }),
  );
  const mixed = await Promise.all([saturate("PUT"), ...beside.map((load) => load.run())]);
  const failures = [gets, puts, ...mixed].reduce((sum, result) => sum + result.failures, 0);
  const smallMs = beside.flatMap(({ times }) => times);
  return { puts, gets, smallMs, failures };
}

function p99Of(rounds: readonly Round[]): number {
  const times = Float64Array.from(rounds.flatMap(({ smallMs }) => smallMs)).sort();
  return times[Math.floor(times.length * 0.99)] ?? Number.NaN;
}

/** Prints the tables of one size. Returns Gyre's failed requests and missed goals. */
export async function compareSize(
  name: keyof typeof SIZES,
  stores: readonly Store[],
  small: SmallLoad,
  rounds: number,
  cores: number,
): Promise<{ failed: number; missed: number }> {
  const { title, ...size } = SIZES[name];
  const runs = stores.map((store) => ({
    store,
    long: { ...size, path: store.path.replace("{n}", `${name}-{n}`) },
    done: [] as Round[],
  }));
  for (const { store, long } of runs)
    await new Load({ ...small(store, "PUT"), ...long, isFill: true }).run();
  const etcd = runs.find(({ store }) => store.wire === "etcd");
  const roundsMax = etcd === undefined ? rounds : ETCD_ROUNDS_MAX;
  for (let i = 0; i < Math.min(rounds, roundsMax); i++) {
    const order = i % 2 === 0 ? runs : runs.toReversed();
    for (const { store, long, done } of order) done.push(await round(store, small, long));
  }
  const missed: string[] = [];
  let failed = 0;
  for (const kind of ["gets", "puts"] as const) {
    const rows = runs.map(({ store, done }) => ({
      title: store.title,
      rounds: done.map((one) => one[kind]),
    }));
    printCosts(`${kind} of ${title}, ${size.connections} in flight`, rows, cores);
  }
  console.log("");
  row(`beside puts of ${title}`, "p99 of small requests", "failed, in all loads of this size");
  row("---", "---", "---");
  for (const { store, done } of runs) {
    const failures = done.reduce((sum, one) => sum + one.failures, 0);
    row(store.title, `${p99Of(done).toFixed(0)} ms`, failures);
    if (store.wire !== "http") continue;
    failed += failures;
    const share = name === "1m" && etcd !== undefined ? p99Of(done) / p99Of(etcd.done) : 0;
    if (share > P99_GOAL) missed.push(`${store.title} has ${share.toFixed(2)} of etcd's p99`);
  }
  for (const goal of missed) console.log(`GOAL MISSED: ${goal}, want at most ${P99_GOAL}`);
  return { failed, missed: missed.length };
}
