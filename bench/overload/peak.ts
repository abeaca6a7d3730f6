/**
 * The stores' peaks, measured as `npm run bench -- peers` measures them: with the same generator and keys, as the median
 * of short rounds. The stores take turns, because a machine's speed drifts by more than they differ.
 */
import { Load, type LoadResult } from "../load.ts";
import { loadOn, median, SETTLING_SECONDS } from "../usual.ts";
import type { Effort } from "./sent.ts";
import type { Workload } from "./workload.ts";

const ROUNDS = 7;
/** The peak of cold code is too low, and its multiples may be no overload. etcd is compiled ahead of time. */
const WARMUP_SECONDS = { gyre: { get: 16, put: 40 }, etcd: { get: 3, put: 3 } } as const;
/** In turns, Node needs about ten more rounds until V8 has stopped compiling. These rounds are not counted. */
const WARMUP_ROUNDS = 14;

export interface Peak {
  readonly perSecond: number;
  readonly effort: Effort;
}

/** Returns each of `stores` with its peak. */
export async function withPeaks<Store extends { readonly loud: Workload }>(
  stores: readonly Store[],
  kind: "get" | "put",
): Promise<(Store & { readonly peak: Peak })[]> {
  for (const { loud } of stores) await closedLoop(loud, kind, WARMUP_SECONDS[loud.store][kind]);
  const all = stores.map((store) => ({ store, rounds: [] as LoadResult[] }));
  for (let round = 0; round < WARMUP_ROUNDS + ROUNDS; round++) {
    for (const { store, rounds } of round % 2 === 0 ? all : all.toReversed())
      rounds.push(await closedLoop(store.loud, kind, 1));
  }
  return all.map(({ store, rounds }) => ({ ...store, peak: peakOf(rounds.slice(-ROUNDS)) }));
}

function closedLoop(workload: Workload, kind: "get" | "put", seconds: number): Promise<LoadResult> {
  const { store, ports, namespace, keys } = workload;
  return new Load({
    ...loadOn([], kind === "put" ? "PUT" : "GET", seconds),
    warmupSeconds: SETTLING_SECONDS,
    ports,
    keys,
    path: `${store === "gyre" ? "/v1/kv/" : ""}${namespace}/key-{n}`,
    wire: store === "gyre" ? "http" : "etcd",
  }).run();
}

function peakOf(rounds: readonly LoadResult[]): Peak {
  const busyShare = median(rounds.map(({ perSecond, clientUs }) => (perSecond * clientUs) / 1e6));
  return {
    perSecond: median(rounds.map(({ perSecond }) => perSecond)),
    effort: { loop: "closed", busyShare },
  };
}
