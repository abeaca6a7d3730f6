import type { PeerLag } from "../../cluster/peers/queues/peer-lag.ts";
import type { NodeId } from "../../core/base/ids.ts";

/**
 * How long a peer may take, and whether it is late now.
 *
 * The right wait depends on what its end costs. Asking another owner costs one message, so those waits are short and
 * follow the median (`usualMs`, `overdueMs`). A fallback costs a hint and its handoff, so that wait is long and follows
 * the p99 (`patienceMs`).
 *
 * It also depends on the traffic, because a slice of a batch takes far longer than a single request. Gets and puts run
 * the same code for both, and differ in the implementation that their context holds: routing/single-times.ts, whose
 * figures are given here, or bulk/batch-times.ts.
 */
export interface PeerTimes extends PeerLag {
  /** How long a get waits for an owner before it asks a spare one: its p95, capped by the median. 0 asks none. */
  usualMs(node: NodeId): number;
  /** How long to wait for a node before a fallback is asked: max(2 x its p99, 150 ms), at most half of `leftMs`. */
  patienceMs(node: NodeId, leftMs: number): number;
  /** The same for a record above HEAVY_RECORD_BYTES: twice its p99 for those. */
  heavyMs(node: NodeId): number;
  /** Caps the waits for atomic keys, where a long one holds up the key: ten times its p10, at least 150 ms. */
  patienceMaxMs(node: NodeId): number;
  /** How long the node may take to respond to a slice of a batch: twice its p99 for slices. */
  sliceMs(node: NodeId): number;
  /** The same, capped by the median, for a wait after which only another owner is asked. */
  sliceOverdueMs(node: NodeId): number;
  /** The round trip to the node without any queueing; 0 if unknown. */
  distanceMs(node: NodeId): number;
  /** This node's requests to it have had no response for PEER_SILENT_MS, so another node is asked as well. */
  isSilent(node: NodeId): boolean;
  /** Only for batches: the node is overdue with a slice, so it is asked last, like a suspect. */
  isLagging?(node: NodeId): boolean;
}

/** How long to wait for an owner if the alternative is another owner, or no response at all. */
export function ownerPatienceMs(times: PeerTimes, node: NodeId, leftMs: number): number {
  return Math.min(times.patienceMs(node, leftMs), times.overdueMs(node));
}
