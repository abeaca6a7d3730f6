import type { NodeId } from "../../../core/base/ids.ts";

/**
 * What unanswered requests say about a peer, within a round trip of a failure and long before gossip does
 * (docs/internals/protocol/fallbacks.md#routing-by-unanswered-requests). Use it only to choose among owners. It must
 * never bring in a fallback, whose hints would add load exactly when all nodes are slow.
 */
export interface PeerLag {
  /** How long the peer has owed a response, without this node's own pauses. 0 if it owes none. */
  waitedMs(node: NodeId): number;
  /** How long to wait for the peer before another owner is asked. It follows the median, not the last stall. */
  overdueMs(node: NodeId): number;
  /** The peer has owed a response for longer than `overdueMs`. */
  isOverdue(node: NodeId): boolean;
}
