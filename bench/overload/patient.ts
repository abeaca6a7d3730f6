/** Short overloads by clients that wait ten seconds. A store can serve all of them, if it queues instead of refusing. */
import { whole } from "../bulk/comparison.ts";
import { Clients, type Run } from "./clients.ts";
import { PATIENT_MS, USUAL_CLIENTS } from "./cluster.ts";
import { count } from "./figures.ts";
import type { Finding } from "./report.ts";
import type { Workload } from "./workload.ts";

/** A longer spike would queue more requests than the generator may have connections. */
const SPIKE = { times: 2, seconds: 1.5 } as const;
export const BURST_PUTS = 12_000;

export async function spike(workload: Workload, peak: number): Promise<Run> {
  const clients = await new Clients(workload, PATIENT_MS).connect(USUAL_CLIENTS);
  const run = await clients.openLoop({ perSecond: SPIKE.times * peak, seconds: SPIKE.seconds });
  clients.close();
  return run;
}

/** All puts go to the first node, each on a new connection. */
export function burst(workload: Workload): Promise<Run> {
  const ports = workload.ports.slice(0, 1);
  return new Clients({ ...workload, ports }, PATIENT_MS, false).burst(BURST_PUTS);
}

export const judgeSpike = (run: Run): Finding[] =>
  judge(`patient puts for ${SPIKE.seconds} s at ${SPIKE.times} times the peak`, run);

export const judgeBurst = (run: Run): Finding[] =>
  judge(`${whole(BURST_PUTS)} patient puts at once, on new connections`, run);

function judge(title: string, { samples }: Run): Finding[] {
  const silent = count(samples, "late") + count(samples, "lost");
  const slowestMs = samples.reduce(
    (most, { outcome, tookMs }) => (outcome === "ok" ? Math.max(most, tookMs) : most),
    0,
  );
  const succeeded = count(samples, "ok");
  const refused = count(samples, "error");
  return [
    {
      title: `${title}: succeeded, refused, without a response`,
      measured: `${whole(succeeded)}, ${whole(refused)}, ${whole(silent)}`,
      goal: { text: "all succeed", isMet: refused + silent === 0 },
    },
    {
      title: `${title}: slowest success`,
      measured: succeeded === 0 ? "none" : `${(slowestMs / 1000).toFixed(1)} s`,
    },
  ];
}
