/** The times of peers for batches, which give a peer the time that a whole slice takes. */
import type { NodeId } from "../../core/base/ids.ts";
import { FALLBACK_AFTER_MIN_MS, SLICE_FALLBACK_AFTER_MIN_MS } from "../../core/base/limits.ts";
import type { PeerTimes } from "../replica/peer-times.ts";
import type { LaggingPeers } from "./lagging-peers.ts";

/** A hedged read only costs a read, but a fallback costs a hint and its handoff, so writes wait longer. */
export function batchTimes(
  single: PeerTimes,
  lagging: Pick<LaggingPeers, "has">,
): { readonly reads: PeerTimes; readonly writes: PeerTimes } {
  const overdueMs = (node: NodeId): number => FALLBACK_AFTER_MIN_MS + single.sliceOverdueMs(node);
  const patience = (leastMs: number) => (node: NodeId, leftMs: number) =>
    Math.min(leastMs + single.sliceMs(node), Math.max(0, leftMs) / 2);
  const shared: PeerTimes = {
    ...single,
    overdueMs,
    // A peer that is busy with slices is late with single requests too.
    isOverdue: (node) => single.waitedMs(node) > Math.max(overdueMs(node), single.overdueMs(node)),
    isLagging: (node) => lagging.has(node),
  };
  return {
    reads: {
      ...shared,
      patienceMs: patience(FALLBACK_AFTER_MIN_MS),
      // No spare reads: their budget is a small part of one slice.
      usualMs: () => 0,
    },
    writes: {
      ...shared,
      patienceMs: patience(SLICE_FALLBACK_AFTER_MIN_MS),
      // The latency of single requests says nothing about slices.
      patienceMaxMs: () => Number.POSITIVE_INFINITY,
    },
  };
}
