/** Handlers for the peer messages of membership. */

import { TOKENS } from "./access/access-store.ts";
import type { ClusterParts } from "./cluster-parts.ts";
import { ACCEPT, PREPARE, refusal } from "./layout/acceptor.ts";
import { FREEZE } from "./layout/freezer.ts";
import { JOIN } from "./layout/joining.ts";
import { DECIDED, decodeLayout } from "./layout/layout-codec.ts";
import { LAYOUT } from "./layout/recovery.ts";
import { KNOWN_MEMBERS_MAX, LAYOUT_BYTES_MAX } from "./members/cluster-limits.ts";
import { GOSSIP } from "./members/gossip.ts";
import { decodeEntry } from "./members/member-entry.ts";
import type { MessageHandler, MessageHandlers } from "./peers/peer-channel.ts";
import { PROBE } from "./peers/peer-channel.ts";
import { readArray, readBytes } from "./peers/wire-read.ts";
import { RING } from "./rebalance/proposal.ts";
import { PROPOSE } from "./settings/namespaces.ts";
import { SETTINGS } from "./settings/settings-store.ts";

export function makeClusterHandlers(parts: ClusterParts): MessageHandlers {
  const { layouts, gossip, suspicion, joining, recovery, freezer, acceptor } = parts;
  const decided: MessageHandler = (fields, context) => {
    const entries = readArray(fields, 1, "decided.members", KNOWN_MEMBERS_MAX).map(decodeEntry);
    const nowMs = parts.options.env.clock.monotonicMs();
    for (const entry of entries) parts.members.merge(entry, nowMs);
    const encoded = readBytes(fields, 0, "decided.layout", LAYOUT_BYTES_MAX);
    // Only a fresh decision comes with addresses. A namespace that it creates has no settings to fetch yet.
    if (entries.length > 0 && decodeLayout(encoded).version === layouts.version + 1) {
      layouts.adoptEncoded(encoded);
      return [layouts.version];
    }
    return parts.settings.adoptLayout(context.from, encoded).then(() => [layouts.version]);
  };
  // A superseded node must not vote or act as a witness.
  const guarded =
    (handle: MessageHandler): MessageHandler =>
    (fields, context) => {
      if (parts.identity.superseded) throw refusal("not_ready", "Superseded by another process");
      return handle(fields, context);
    };
  /** Also refuses while this node is in no cluster. */
  const member = (handle: MessageHandler): MessageHandler =>
    guarded((fields, context) => {
      if (parts.clusterId === undefined) throw refusal("not_ready", "Not in a cluster yet");
      return handle(fields, context);
    });
  return [
    [GOSSIP, member((fields, context) => gossip.respond(fields, context.from))],
    [
      PROBE,
      member((fields, context) => {
        const isForTwin =
          fields[0] === parts.options.self && parts.firstContact.isAsking(context.from);
        if (isForTwin) throw refusal("not_ready", "Is checking whether its id is taken");
        return suspicion.respond(fields);
      }),
    ],
    [JOIN, member((fields, context) => joining.respond(fields, context))],
    [LAYOUT, member((fields, context) => recovery.respond(fields, context.from))],
    [FREEZE, member((fields) => freezer.respond(fields))],
    [PREPARE, member((fields) => acceptor.prepare(fields))],
    [ACCEPT, member((fields) => acceptor.accept(fields))],
    [DECIDED, member(decided)],
    [SETTINGS, member((fields) => parts.settings.respond(fields))],
    [RING, member((fields, context) => parts.rebalancer.respond(fields, context))],
    [TOKENS, member((fields) => parts.access.respond(fields))],
    [PROPOSE, member((fields, context) => parts.namespaces.respond(fields, context))],
  ];
}
