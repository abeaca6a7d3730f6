/** Tells from the outcome of a write which nodes hold it, for its entry in a session. */
import { type Consistency, majorityOf } from "../core/layout/consistency.ts";
import { type LayoutDocument, movedOf } from "../core/layout/layout.ts";
import type { AckCounts } from "../core/layout/quorum.ts";
import type { Session } from "../core/records/session.ts";
import type { Holders } from "../core/records/session-evictions.ts";

/** Whether no shard has been moving since the session's request began. */
export function isRingStill(layout: LayoutDocument | undefined, session: Session): boolean {
  if (layout === undefined) return false;
  return (layout.change?.round ?? null) === null && movedOf(layout) === session.moved;
}

/**
 * While a shard moves, `acks` counts its two sets of owners together. All that is known of each set is then that it has
 * met the write's consistency, with the help of fallbacks unless none was counted.
 */
export function holdersOfWrite(asked: Consistency, acks: AckCounts, isStill: boolean): Holders {
  const { primary, fallback, of } = acks;
  if (primary === of || (isStill && primary >= majorityOf(of))) return "majority";
  if (fallback > 0) return isStill && primary > 0 ? "owner" : "any";
  if ("count" in asked) return asked.count >= majorityOf(of) ? "majority" : "owner";
  return asked.level === "one" || asked.level === "local-quorum" ? "owner" : "majority";
}
