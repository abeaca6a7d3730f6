import type { PeerClient } from "../../cluster/peers/peer-client.ts";
import type { NodeId } from "../../core/base/ids.ts";
import {
  FALLBACK_AFTER_MIN_MS,
  PEER_SILENT_MS,
  SPARE_READ_AFTER_MIN_MS,
} from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";

/** Covers a checkpoint or a garbage collection of a healthy peer. */
const USUAL_MARGIN_MS = 20;

/** Timeouts for hedged requests, derived from the latencies that this node has measured. */
export function peerPatience(
  client: Pick<PeerClient, "latencyMs" | "medianMs" | "silentForMs" | "sessionLostMs">,
): Needs<"usualMs" | "patienceMs" | "patienceMaxMs" | "isSilent" | "sessionLostMs"> {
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
    isSilent: (node) => client.silentForMs(node) >= PEER_SILENT_MS,
    sessionLostMs: () => client.sessionLostMs,
  };
}

/** How long to wait for an owner if the alternative is another owner, or no response at all. */
export function ownerPatienceMs(
  r: Needs<"lag" | "patienceMs">,
  node: NodeId,
  leftMs: number,
): number {
  return Math.min(r.patienceMs(node, leftMs), r.lag.overdueMs(node));
}
