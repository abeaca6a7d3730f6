/** Whether this node reaches enough peers, as /readyz tells a client whose request is slow (decision 109). */
import { majorityOf } from "../../core/layout/consistency.ts";
import type { Needs } from "../replica/context.ts";

/** `uncertain`: most members respond, but those that do not could be the majority of some keys. */
export type Majority = "reached" | "uncertain" | "lost";

/** A silent peer counts long before the failure detector calls it down, because the slow request has just asked it. */
export function majorityState(r: Needs<"membership" | "peerTimes">): Majority {
  const members = r.membership.layout()?.document.members ?? [];
  const missing = members.filter(
    ({ id }) => r.membership.liveness(id) === "down" || r.peerTimes.isSilent(id),
  ).length;
  if (missing === 0) return "reached";
  if (members.length - missing < majorityOf(members.length)) return "lost";
  return missing === 1 ? "reached" : "uncertain";
}
