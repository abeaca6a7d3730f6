/** What the samples of a run add up to. */
import type { Sample } from "./clients.ts";
import type { Effort } from "./sent.ts";

/** Service is normal in a second if this share of its requests succeed this fast. */
const NORMAL = { share: 0.99, withinMs: 100 } as const;
const RECOVERY_STEP_MS = 100;

export function count(samples: readonly Sample[], outcome: Sample["outcome"]): number {
  return samples.reduce((sum, sample) => sum + Number(sample.outcome === outcome), 0);
}

export function failures(samples: readonly Sample[]): number {
  return samples.length - count(samples, "ok");
}

/** Of an open loop or a burst. */
export function effortOf(samples: readonly Sample[]): Effort {
  return { loop: "open", due: samples.length, unsent: count(samples, "unsent") };
}

/** By nearest rank. A failed request counts as infinitely slow, so that refusing quickly improves no quantile. */
export function quantileMs(samples: readonly Sample[], share: number): number {
  const times = Float64Array.from(samples, ({ outcome, tookMs }) =>
    outcome === "ok" ? tookMs : Number.POSITIVE_INFINITY,
  ).sort();
  return times[Math.ceil(times.length * share) - 1] ?? Number.POSITIVE_INFINITY;
}

/** How many requests succeeded in each of the first seconds, by the time of their response. */
export function successesBySecond(samples: readonly Sample[], seconds: number): number[] {
  const counts = new Array<number>(seconds).fill(0);
  for (const { outcome, dueMs, tookMs } of samples) {
    const second = Math.floor((dueMs + tookMs) / 1000);
    if (outcome === "ok" && second < seconds) counts[second] = (counts[second] ?? 0) + 1;
  }
  return counts;
}

/** The time from `fromMs` to the start of the first normal second, or null if none ends by `toMs`. */
export function recoveryMs(
  samples: readonly Sample[],
  fromMs: number,
  toMs: number,
): number | null {
  for (let startMs = fromMs; startMs + 1000 <= toMs; startMs += RECOVERY_STEP_MS) {
    const second = samples.filter(({ dueMs }) => dueMs >= startMs && dueMs < startMs + 1000);
    if (quantileMs(second, NORMAL.share) <= NORMAL.withinMs) return startMs - fromMs;
  }
  return null;
}
