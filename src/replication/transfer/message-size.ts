/**
 * How much one message of a transfer may carry. Rows are read and stored in slices, but a message is encoded, sealed
 * and decoded in one piece, for which requests wait on both sides.
 */
import type { NodeId } from "../../core/base/ids.ts";
import {
  ANTI_ENTROPY_MESSAGE_BYTES,
  SMALL_MESSAGE_BYTES,
  SMALL_MESSAGE_DISTANCE_MS,
  SMALL_MESSAGE_ROWS,
} from "../../core/base/limits.ts";
import type { TransferParts } from "./transfer-parts.ts";

export interface MessageSize {
  readonly rowsMax: number;
  readonly bytesMax: number;
}

/** For a message of at most `rowsMax` rows between this node and any of `peers`, within the rate limits. */
export function messageSize(
  { r, rowsThrottle, bytesThrottle }: Pick<TransferParts, "r" | "rowsThrottle" | "bytesThrottle">,
  peers: readonly NodeId[],
  rowsMax: number,
): MessageSize {
  const full = {
    rowsMax: rowsThrottle.burst(rowsMax),
    bytesMax: bytesThrottle.burst(ANTI_ENTROPY_MESSAGE_BYTES),
  };
  const isBesideClients =
    r.scheduler.hasClients || peers.some((peer) => r.membership.hasClients(peer));
  if (!isBesideClients) return full;
  // Only a few messages are in flight, so across a long distance small ones would limit the throughput.
  const distanceMs = Math.max(0, ...peers.map((peer) => r.peerTimes.distanceMs(peer)));
  const times = Math.max(1, distanceMs / SMALL_MESSAGE_DISTANCE_MS);
  return {
    rowsMax: Math.min(full.rowsMax, Math.floor(times * SMALL_MESSAGE_ROWS)),
    bytesMax: Math.min(full.bytesMax, Math.floor(times * SMALL_MESSAGE_BYTES)),
  };
}
