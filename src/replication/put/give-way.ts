/**
 * An owner whose clock is off, or that has just started, prefers another owner as the coordinator of its puts. If none
 * accepts a put, it coordinates that put itself.
 */
import { within } from "../../env/worker.ts";
import type { Replication } from "../replica/context.ts";
import type { PutOutcome, PutRequest } from "../replica/requests.ts";
import type { PutPlan } from "../routing/plan.ts";
import type { ConditionalForwards } from "./conditional-forwards.ts";
import { forwardPut } from "./forward.ts";
import type { PutPath } from "./put-path.ts";

export async function giveWay(
  { r, putPath }: { readonly r: Replication; readonly putPath: PutPath },
  request: PutRequest,
  plan: PutPlan,
  conditionals: ConditionalForwards,
): Promise<PutOutcome> {
  const { clock } = r.env;
  const deadlineMs = clock.monotonicMs() + request.timeoutMs;
  // An unresponsive owner would hold the put until its deadline and leave it indeterminate.
  const { route } = plan;
  const others = route.owners.reads.filter(
    (owner) => owner !== r.self && !r.peerTimes.isSilent(owner),
  );
  if (others.length === 0 || conditionals.areTakenBack(request)) {
    return await conditionals.takeBack(request, deadlineMs, () =>
      putPath.coordinate(request, false, plan),
    );
  }
  r.counters.forwards++;
  const toOthers = { ...plan, route: { ...route, owners: { ...route.owners, reads: others } } };
  const winsBefore = conditionals.winsOf(request);
  const outcome = await forwardPut(r, request, toOthers, conditionals);
  const isRefused = outcome.status === "quorum-not-reached" && !outcome.indeterminate;
  const isFull = outcome.status === "overloaded" || outcome.status === "disk-full";
  if (!isRefused && !isFull) return outcome;
  // An owner that has refused this put may still accept its rival, and then both would win.
  while (clock.monotonicMs() < deadlineMs) {
    const rivalEnd = conditionals.nextEndElsewhere(request);
    if (rivalEnd === null) break;
    await within(clock, Math.ceil(deadlineMs - clock.monotonicMs()), rivalEnd);
  }
  const timeoutMs = deadlineMs - clock.monotonicMs();
  // After the deadline the client may write again. A put that started later would hide that write with a newer stamp.
  if (timeoutMs <= 0 || conditionals.winsOf(request) > winsBefore) return outcome;
  return await conditionals.takeBack(request, deadlineMs, () =>
    putPath.coordinate({ ...request, timeoutMs }),
  );
}
