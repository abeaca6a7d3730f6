/** Compares the throughput of several loads. */
import type { LoadOptions, LoadResult } from "./load.ts";
import { runLoad, type Server } from "./servers.ts";
import { cpuMsOf, loadOn, median } from "./usual.ts";

export const NOT_MEASURED = "";

interface Timing {
  readonly rounds: number;
  readonly seconds: number;
  /** Seconds of each load before its first round. */
  readonly warmup: number;
}

interface Rate {
  readonly perSecond: number;
  readonly failures: number;
  /** The servers' processor time for each request. */
  readonly cpuUs: number;
}

type Contender = readonly [servers: readonly Server[], load: Partial<LoadOptions>];

/** Measures the loads in alternation, so that a slow phase of the machine hits all. Null without servers. */
export async function rates(
  timing: Timing,
  ...contenders: readonly Contender[]
): Promise<(Rate | null)[]> {
  const runs = contenders.map((): (LoadResult & { cpuUs: number })[] => []);
  for (let round = 0; round < timing.rounds; round++) {
    for (const [i, [servers, load]] of contenders.entries()) {
      if (servers.length === 0) continue;
      const warmupSeconds = round === 0 ? timing.warmup : 0.3;
      const beforeMs = cpuMsOf(servers);
      const options = { ...loadOn(servers, "PUT", timing.seconds), warmupSeconds, ...load };
      const result = await runLoad(options);
      runs[i]?.push({ ...result, cpuUs: ((cpuMsOf(servers) - beforeMs) * 1000) / result.answered });
    }
  }
  return runs.map((results) =>
    results.length === 0
      ? null
      : {
          perSecond: median(results.map(({ perSecond }) => perSecond)),
          failures: results.reduce((sum, { failures }) => sum + failures, 0),
          cpuUs: median(results.map(({ cpuUs }) => cpuUs)),
        },
  );
}

const whole = (figure: number): string => Math.round(figure).toLocaleString("en-US");

/** `base`: what the rate is compared with. */
export function cell(rate: Rate | null | undefined, base?: Rate | null): string {
  if (rate == null) return NOT_MEASURED;
  const ratio = base == null ? "" : `**${(rate.perSecond / base.perSecond).toFixed(2)}**: `;
  return `${ratio}${whole(rate.perSecond)}, ${whole(rate.failures)} failed, ${whole(rate.cpuUs)} us`;
}
