import type { PeerClient } from "../../cluster/peers/peer-client.ts";
import {
  FALLBACK_AFTER_MIN_MS,
  PEER_SILENT_MS,
  SPARE_READ_AFTER_MIN_MS,
} from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";

/** Timeouts for hedged requests, derived from the latencies that this node has measured. */
export function peerPatience(
  client: Pick<PeerClient, "latencyMs" | "silentForMs" | "sessionLostMs">,
): Needs<"usualMs" | "patienceMs" | "patienceMaxMs" | "isSilent" | "sessionLostMs"> {
  return {
    usualMs: (node) => Math.max(client.latencyMs(node, 95), SPARE_READ_AFTER_MIN_MS),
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
