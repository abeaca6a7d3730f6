/** Offers more requests than a store can serve, from clients that wait one second. */
import { getPriority, setPriority } from "node:os";
import { whole } from "../bulk/comparison.ts";
import { Clients, type Run } from "./clients.ts";
import { PATIENT_MS, USUAL_CLIENTS } from "./cluster.ts";
import { count, recoveryMs, successesBySecond } from "./figures.ts";
import { type Finding, percent } from "./report.ts";
import type { Workload } from "./workload.ts";

const IMPATIENT_MS = 1_000;
const GENERATOR_NICE = -15;
const PEAK = {
  windowSeconds: 2,
  windowsMax: 8,
  risingRatio: 1.05,
} as const;
/** The load after the overload. */
const AFTER = { shareOfPeak: 0.5, seconds: 3 } as const;
const GOALS = { useful: { 2: 0.7, 3: 0.5 }, worstSecond: 0.3, recoveryMs: 2_000 } as const;
/** If the generator sent less of the load than this, the run does not show that a goal is met. */
const SENT_SHARE_MIN = 0.95;
/** Three nodes on two cores spend half of their processor time compiling at first, for puts and again for gets. */
const WARMUP_SECONDS = { put: 30, get: 16 } as const;

export interface Overload {
  readonly kind: Workload["kind"];
  /** Requests a second. */
  readonly peak: number;
  readonly times: 2 | 3;
  readonly seconds: number;
}

/**
 * Successful requests a second in a closed loop. Measures until the rate has stopped rising and takes the best, because
 * the peak of cold code is too low, and multiples of it may be no overload.
 */
export async function measurePeak(
  workload: Workload & { readonly kind: "put" | "get" },
): Promise<number> {
  const clients = new Clients(workload, PATIENT_MS);
  await clients.closedLoop(USUAL_CLIENTS, WARMUP_SECONDS[workload.kind]);
  let peak = 0;
  for (let window = 0, isRising = true; isRising && window < PEAK.windowsMax; window++) {
    const { samples } = await clients.closedLoop(USUAL_CLIENTS, PEAK.windowSeconds);
    const perSecond = count(samples, "ok") / PEAK.windowSeconds;
    isRising = perSecond > peak * PEAK.risingRatio;
    peak = Math.max(peak, perSecond);
  }
  clients.close();
  return peak;
}

export async function overload(workload: Workload, { peak, times, seconds }: Overload) {
  const clients = await new Clients(workload, IMPATIENT_MS).connect(USUAL_CLIENTS);
  const restorePriority = raisePriority();
  const run = await clients.openLoop(
    { perSecond: times * peak, seconds },
    { perSecond: AFTER.shareOfPeak * peak, seconds: AFTER.seconds },
  );
  restorePriority();
  clients.close();
  return run;
}

/** Otherwise the overloaded servers take the processor time that the generator needs, and so reduce their own load. */
function raisePriority(): () => void {
  const before = getPriority();
  try {
    setPriority(GENERATOR_NICE);
  } catch (error) {
    console.error(
      `The generator may fall behind, because only root can raise its priority: ${error}`,
    );
  }
  return () => setPriority(before);
}

export function judgeOverload({ samples }: Run, { kind, peak, times, seconds }: Overload) {
  const endMs = seconds * 1000;
  const during = samples.filter(({ dueMs }) => dueMs < endMs);
  const shares = successesBySecond(samples, seconds).map((successes) => successes / peak);
  const useful = shares.reduce((sum, share) => sum + share, 0) / seconds;
  const worst = Math.min(...shares);
  const sent = 1 - count(during, "unsent") / during.length;
  const isOffered = sent >= SENT_SHARE_MIN;
  const recovered = recoveryMs(samples, endMs, endMs + AFTER.seconds * 1000);
  const refused = count(during, "error") / during.length;
  const title = `${kind}s at ${times} times the peak`;
  const usefulGoal = {
    text: `${percent(GOALS.useful[times])}, ${percent(GOALS.worstSecond)}`,
    isMet: isOffered && useful >= GOALS.useful[times] && worst >= GOALS.worstSecond,
  };
  return [
    {
      title: `${title}: useful, and in the worst second`,
      measured: `${percent(useful)}, ${percent(worst)}${isOffered ? "" : ", of too little load"}`,
      ...(kind === "put" ? { goal: usefulGoal } : {}),
    },
    {
      title: `${title}: sent a second, refused`,
      measured: `${whole((sent * during.length) / seconds)} (${percent(sent)}), ${percent(refused)}`,
    },
    {
      title: `${title}: normal again after`,
      measured:
        recovered === null ? `over ${AFTER.seconds - 1} s` : `${(recovered / 1000).toFixed(1)} s`,
      goal: {
        text: `${GOALS.recoveryMs / 1000} s`,
        isMet: recovered !== null && recovered <= GOALS.recoveryMs,
      },
    },
  ] satisfies Finding[];
}
