/** What serves the other nodes: the handlers of all peer messages, behind one authenticating server. */
import type { Cluster } from "../cluster/cluster.ts";
import type { Keyring } from "../cluster/peers/auth/keyring.ts";
import type { PeerClient } from "../cluster/peers/peer-client.ts";
import { createPeerServer } from "../cluster/peers/server/peer-server.ts";
import type { MessageHandlers } from "../cluster/peers/wire/peer-channel.ts";
import { TrafficPoll } from "../cluster/traffic.ts";
import type { DeadlineEnv } from "../env/env.ts";
import type { Service } from "../service/service.ts";
import type { Late } from "./late.ts";
import type { DataPlane } from "./node-data-plane.ts";

interface Parts {
  readonly data: { readonly incarnation: number };
  readonly wakeful: DeadlineEnv;
  readonly keyring: Keyring;
  readonly lifeMs: number;
  readonly cluster: Late<Cluster>;
  readonly service: Late<Service>;
}

export function createPeerListener(
  parts: Parts,
  client: PeerClient,
  plane: DataPlane,
  more: MessageHandlers,
) {
  const cluster = parts.cluster.get();
  const traffic = new TrafficPoll({
    clock: parts.wakeful.clock,
    channel: client,
    membership: cluster,
    incarnation: parts.data.incarnation,
    totals: () => parts.service.get().metrics.totals(),
    roundTripMs: (node) => client.roundTripMs(node),
  });
  const peer = createPeerServer({
    env: parts.wakeful,
    self: cluster.self,
    clusterId: () => cluster.clusterId(),
    keyring: parts.keyring,
    handlers: [...cluster.handlers, ...traffic.handlers, ...plane.handlers, ...more],
    messageLifeMs: parts.lifeMs,
    barrier: plane.replication.store.meta.whenDurable,
    refusalOf: (node, kind) => cluster.gate.incomingRefusal(node, kind),
    onDiskFull: () => plane.replication.counters.diskFull++,
  });
  return { peer, traffic };
}
