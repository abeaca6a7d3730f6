/** Which nodes can give a put a copy on a second host. See core/layout/second-host.ts. */
import type { NodeId } from "../../core/base/ids.ts";
import { type ShareHost, soleHostOf } from "../../core/layout/second-host.ts";
import type { Needs } from "../replica/context.ts";
import { countsTo, type PutPlan } from "../routing/plan.ts";

type Deps = Needs<"membership" | "peerTimes">;

/** Hosts of different regions are different, even with one name. */
export function shareHostIn({ membership }: Deps, { route: { layout } }: PutPlan): ShareHost {
  return (a, b) => {
    const host = membership.hostOf(a);
    if (host === undefined || host !== membership.hostOf(b)) return false;
    return layout.regionOf(a) === layout.regionOf(b);
  };
}

/**
 * Whether the put may wait for this owner or fallback. The writer of a `local-quorum` has chosen not to wait for other
 * regions, so the node must be in a region whose owners count.
 */
export function mayAwait(r: Deps, plan: PutPlan, node: NodeId): boolean {
  if (r.membership.liveness(node) === "down" || r.peerTimes.isSilent(node)) return false;
  if (!plan.isRegional) return true;
  const { layout, owners } = plan.route;
  const counting = owners.all.filter((owner) => countsTo(plan, owner));
  return counting.some((owner) => layout.regionOf(owner) === layout.regionOf(node));
}

/** Whether the acks are from one host, while an owner or a permitted fallback is on another. */
export function lacksSecondHost(r: Deps, plan: PutPlan, acked: readonly NodeId[]): boolean {
  if (plan.needed < 2) return false;
  const shareHost = shareHostIn(r, plan);
  const sole = soleHostOf(acked, shareHost);
  if (sole === null) return false;
  const { layout, policy, partition, owners } = plan.route;
  const isElsewhere = (node: NodeId): boolean => !shareHost(sole, node) && mayAwait(r, plan, node);
  return owners.all.some(
    (owner) =>
      isElsewhere(owner) ||
      (plan.sloppy && layout.fallbacks(policy, partition, owner).some(isElsewhere)),
  );
}
