/** Offers more requests than a store can serve, from clients that wait one second. */
import { whole } from "../bulk/comparison.ts";
import { Clients, type Run } from "./clients.ts";
import { USUAL_CLIENTS } from "./cluster.ts";
import { count, recoveryMs, successesBySecond } from "./figures.ts";
import { type Finding, percent } from "./report.ts";
import type { Workload } from "./workload.ts";

const IMPATIENT_MS = 1_000;
/** The load after the overload. */
const AFTER = { shareOfPeak: 0.5, seconds: 3 } as const;
const GOALS = { useful: { 2: 0.7, 3: 0.5 }, worstSecond: 0.3, recoveryMs: 2_000 } as const;

export interface Overload {
  readonly kind: Workload["kind"];
  /** Requests a second. */
  readonly peak: number;
  readonly times: 2 | 3;
  readonly seconds: number;
}

export async function overload(workload: Workload, { peak, times, seconds }: Overload) {
  const clients = await new Clients(workload, IMPATIENT_MS).connect(USUAL_CLIENTS);
  const run = await clients.openLoop(
    { perSecond: times * peak, seconds },
    { perSecond: AFTER.shareOfPeak * peak, seconds: AFTER.seconds },
  );
  clients.close();
  return run;
}

export function judgeOverload({ samples }: Run, { kind, peak, times, seconds }: Overload) {
  const endMs = seconds * 1000;
  const during = samples.filter(({ dueMs }) => dueMs < endMs);
  const shares = successesBySecond(samples, seconds).map((successes) => successes / peak);
  const useful = shares.reduce((sum, share) => sum + share, 0) / seconds;
  const worst = Math.min(...shares);
  const recovered = recoveryMs(samples, endMs, endMs + AFTER.seconds * 1000);
  const refused = count(during, "error") / during.length;
  const silent = (count(during, "late") + count(during, "lost")) / during.length;
  const title = `${kind}s at ${times} times the peak`;
  const usefulGoal = {
    text: `${percent(GOALS.useful[times])}, ${percent(GOALS.worstSecond)}`,
    isMet: useful >= GOALS.useful[times] && worst >= GOALS.worstSecond,
  };
  return [
    {
      title: `${title}: useful, and in the worst second`,
      measured: `${percent(useful)}, ${percent(worst)}`,
      ...(kind === "put" ? { goal: usefulGoal } : {}),
    },
    {
      title: `${title}: useful a second, refused, without a response`,
      measured: `${whole(useful * peak)}, ${percent(refused)}, ${percent(silent)}`,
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
