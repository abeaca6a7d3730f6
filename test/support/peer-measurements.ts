import type { PeerMeasurements } from "../../src/replication/routing/single-times.ts";

/** What a node has measured of peers that respond at once, except for what is `given`. */
export function peerMeasurements(given: Partial<PeerMeasurements>): PeerMeasurements {
  return {
    latencyMs: () => 0,
    medianMs: () => 0,
    heavyLatencyMs: () => 0,
    bulkLatencyMs: () => 0,
    distanceMs: () => 0,
    silentForMs: () => 0,
    waitedMs: () => 0,
    overdueMs: () => Number.POSITIVE_INFINITY,
    isOverdue: () => false,
    ...given,
  };
}
