import {
  type Counts,
  type CountTable,
  countMetrics,
  gauge,
  type Metric,
  zeros,
} from "../../../core/base/metrics.ts";

const COUNTED = {
  messages: ["peer_messages", "Messages sent to peers."],
  // Includes hellos. Messages per request shows how well batching works.
  requests: ["peer_requests", "Requests to peers; each carries a batch of messages."],
  framed: ["peer_framed_requests", "Requests to peers that were sent on a stream, not by HTTP."],
  streams: ["peer_streams_opened", "Streams opened to peers."],
  bytesSent: ["peer_sent_bytes", "Bytes of request bodies sent to peers."],
  bytesReceived: ["peer_received_bytes", "Bytes of response bodies received from peers."],
  failures: ["peer_failures", "Requests to peers that got no response."],
  overloaded: ["peer_overloaded", "Messages refused because a peer's queue was full."],
  expired: ["peer_expired", "Messages whose deadline passed before they were sent."],
  shed: ["peer_shed", "Messages refused because their peer had just failed repeatedly."],
  resent: ["peer_resent", "Overdue requests that were sent again on another connection."],
  rehellos: ["peer_rehellos", "Sessions that a peer had lost, mostly by restarting."],
  unauthenticatedResponses: ["peer_unauthenticated_answers", "Responses without a valid MAC."],
} as const satisfies CountTable;

/** What a PeerClient has counted since the start, over all peers. */
export type PeerStats = Counts<typeof COUNTED>;

export function newPeerStats(): PeerStats {
  return zeros(COUNTED);
}

export function peerMetrics(stats: PeerStats, queuedMessages: number): readonly Metric[] {
  return [
    ...countMetrics(COUNTED, stats),
    gauge("peer_queue_messages", "Messages waiting for their peer.", queuedMessages),
  ];
}
