/**
 * The context of operations in slices. They follow the rules of single requests, with the same code and messages, but
 * travel in queues of their own and give peers the time that a whole slice takes.
 */

import type { PeerChannel } from "../../cluster/peers/wire/peer-channel.ts";
import type { Replication } from "../replica/context.ts";
import { batchTimes } from "./batch-times.ts";
import { LaggingPeers } from "./lagging-peers.ts";
import type { SingleRequests } from "./single-requests.ts";

export function bulkContexts(
  single: Replication,
  singles: SingleRequests,
): { readonly reading: Replication; readonly writing: Replication } {
  const lagging = new LaggingPeers(single, (node) => singles.ask(node));
  const channel = bulkChannel(single.channel, lagging);
  const { reads, writes } = batchTimes(single.peerTimes, lagging);
  return {
    reading: { ...single, channel, peerTimes: reads },
    writing: { ...single, channel, peerTimes: writes },
  };
}

function bulkChannel(channel: PeerChannel, lagging: LaggingPeers): PeerChannel {
  return {
    send: (node, kind, fields, { timeoutMs, queue, group }) => {
      lagging.track(node);
      return channel.send(node, kind, fields, { timeoutMs, queue, group, isBulk: true });
    },
    sendTo: (...message) => channel.sendTo(...message),
  };
}
