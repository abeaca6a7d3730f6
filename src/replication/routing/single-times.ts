import type { PeerClient } from "../../cluster/peers/peer-client.ts";
import type { PeerLag } from "../../cluster/peers/queues/peer-lag.ts";
import {
  FALLBACK_AFTER_MIN_MS,
  PEER_SILENT_MS,
  SPARE_READ_AFTER_MIN_MS,
} from "../../core/base/limits.ts";
import type { PeerTimes } from "../replica/peer-times.ts";

/** Covers a checkpoint or a garbage collection of a healthy peer. */
const USUAL_MARGIN_MS = 20;

export type PeerMeasurements = PeerLag &
  Pick<
    PeerClient,
    "bulkLatencyMs" | "distanceMs" | "heavyLatencyMs" | "latencyMs" | "medianMs" | "silentForMs"
  >;

/** The times of peers for single requests, derived from the latencies that this node has measured. */
export function singleTimes(client: PeerMeasurements): PeerTimes {
  return {
    usualMs: (node) => {
      // The responses that arrive after one stall fill the top percentiles.
      const mostMs = 1.5 * client.medianMs(node) + USUAL_MARGIN_MS;
      return Math.max(Math.min(client.latencyMs(node, 95), mostMs), SPARE_READ_AFTER_MIN_MS);
    },
    // One stall stays in the p99 for up to 256 requests. Without the cap at half of the remaining time, requests to an
    // unresponsive peer would time out before another node is tried.
    patienceMs: (node, leftMs) => {
      const mostMs = Math.max(2 * client.latencyMs(node, 99), FALLBACK_AFTER_MIN_MS);
      return Math.min(mostMs, Math.max(0, leftMs) / 2);
    },
    // Every request during a stall is a slow sample, so repeated stalls move even the median.
    patienceMaxMs: (node) => Math.max(10 * client.latencyMs(node, 10), FALLBACK_AFTER_MIN_MS),
    heavyMs: (node) => 2 * client.heavyLatencyMs(node),
    sliceMs: (node) => 2 * client.bulkLatencyMs(node),
    sliceOverdueMs: (node) =>
      2 * Math.min(client.bulkLatencyMs(node), 2 * client.bulkLatencyMs(node, 50)),
    distanceMs: (node) => client.distanceMs(node),
    isSilent: (node) => client.silentForMs(node) >= PEER_SILENT_MS,
    // Bound, not wrapped: gets and puts ask these for each owner, and a wrapper would be one more call.
    waitedMs: client.waitedMs.bind(client),
    overdueMs: client.overdueMs.bind(client),
    isOverdue: client.isOverdue.bind(client),
  };
}
