import type { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { type Obstacle, obstacle } from "../../cluster/rebalance/work.ts";
import type { NodeId } from "../../core/base/ids.ts";

/** Classifies a failed request for the report on the rebalance. */
export function peerObstacle(peer: NodeId, { outcome, code, message }: PeerError): Obstacle {
  if (code === "other_key") return obstacle("other-secret", peer);
  if (code === "disk_full") return obstacle("disk-full", peer);
  return obstacle(outcome === "refused" ? "refused" : "no-response", peer, message);
}
