/** Handlers for the peer messages of membership. */

import type { NodeId } from "../core/base/ids.ts";
import { TOKENS } from "./access/access-store.ts";
import type { ClusterParts } from "./cluster-parts.ts";
import { ACCEPT, PREPARE, refusal } from "./layout/acceptor.ts";
import { FOUNDERS } from "./layout/founder-reports.ts";
import { FREEZE } from "./layout/freezer.ts";
import { JOIN } from "./layout/joining.ts";
import { DECIDED, decodeLayout } from "./layout/layout-codec.ts";
import { LAYOUT } from "./layout/recovery.ts";
import { GOSSIP } from "./members/gossip.ts";
import { processOf } from "./members/identity.ts";
import { ownPlatform, PLATFORM } from "./members/member-platforms.ts";
import { serve } from "./peers/wire/control-message.ts";
import type { MessageHandlers } from "./peers/wire/peer-channel.ts";
import { PROBE } from "./peers/wire/probe-message.ts";
import { RING } from "./rebalance/proposal.ts";
import { PROPOSE } from "./settings/namespaces.ts";
import { SETTINGS } from "./settings/settings-message.ts";

export function makeClusterHandlers(parts: ClusterParts): MessageHandlers {
  const { layouts, gossip, suspicion, joining, founding, recovery, freezer, acceptor } = parts;
  const handlers = [
    serve(GOSSIP, (request, { from, ageMs = 0 }) => gossip.respond(request, from, ageMs)),
    serve(PROBE, (target, { from }) => {
      const isForTwin = target === parts.options.self && parts.firstContact.interceptsProbe(from);
      if (isForTwin) throw refusal("not_ready", "Is checking whether its id is taken");
      if (target !== from) return suspicion.respond(target);
      // A process begins with this probe. If it is an upgraded one, its next requests must not be refused.
      parts.members.endRefusal(from);
      return describeNamesake(parts, from);
    }),
    serve(JOIN, (entry, { from }) => joining.respond(entry, from)),
    serve(FOUNDERS, (request, { from }) => founding.respond(request, from)),
    serve(LAYOUT, (request, { from }) => recovery.respond(request, from)),
    serve(FREEZE, (request) => freezer.respond(request)),
    serve(PREPARE, (request) => acceptor.prepare(request)),
    serve(ACCEPT, (request) => acceptor.accept(request)),
    serve(DECIDED, ({ layout, members }, { from }) => {
      const nowMs = parts.options.env.clock.monotonicMs();
      for (const entry of members) parts.members.merge(entry, nowMs);
      // Only a fresh decision comes with addresses. A namespace that it creates has no settings to fetch yet.
      if (members.length > 0 && decodeLayout(layout).version === layouts.version + 1) {
        layouts.adoptEncoded(layout);
        return layouts.version;
      }
      return parts.settings.adoptLayout(from, layout).then(() => layouts.version);
    }),
    serve(SETTINGS, (request) => parts.settings.respond(request)),
    serve(RING, (request, context) => parts.rebalancer.respond(request, context)),
    serve(PLATFORM, () => ownPlatform(parts.options.config)),
    serve(TOKENS, (request) => parts.access.respond(request)),
    serve(PROPOSE, (proposal, context) => parts.namespaces.respond(proposal, context)),
  ];
  return handlers.map(([kind, handle]) => [
    kind,
    (fields, context) => {
      // A superseded node must not vote or act as a witness.
      if (parts.identity.superseded) throw refusal("not_ready", "Superseded by another process");
      if (parts.clusterId !== undefined || kind === FOUNDERS) return handle(fields, context);
      if (kind === JOIN) founding.noteCaller(JOIN.request.decode(fields));
      throw refusal("not_ready", "Not in a cluster yet");
    },
  ]);
}

/** For a process that asks whether another one has its id. Its operator needs to know where that one runs. */
async function describeNamesake({ suspicion, members }: ClusterParts, node: NodeId) {
  const known = await suspicion.respond(node);
  const entry = members.get(node)?.entry;
  return entry?.nonce === known.nonce ? { ...processOf(entry), ...known } : known;
}
