/**
 * Whether this node reaches enough peers, as /readyz tells a client whose request is slow
 * (docs/internals/client.md#a-slow-node-has-not-failed).
 */
import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { Needs } from "../replica/context.ts";

/** `uncertain`: the members that are late could be the majority of some keys. */
export type Majority = "reached" | "uncertain" | "lost";

/** Clients probe after a second, when the peers of a node that is cut off have owed a response for nearly as long. */
const LATE_MS = 750;

export function majorityState(r: Needs<"membership" | "peerTimes">): Majority {
  const { membership, peerTimes } = r;
  const members = membership.layout()?.document.members.map(({ id }) => id) ?? [];
  const isMissing = (id: NodeId): boolean =>
    membership.liveness(id) === "down" || peerTimes.isSilent(id);
  const isLate = (id: NodeId): boolean =>
    isMissing(id) || (peerTimes.waitedMs(id) >= LATE_MS && peerTimes.isOverdue(id));
  const missing = members.filter(isMissing).length;
  if (missing > 0 && members.length - missing < majorityOf(members.length)) return "lost";
  return members.filter(isLate).length > 1 ? "uncertain" : "reached";
}
