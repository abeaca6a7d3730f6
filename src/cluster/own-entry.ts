import { parseRegionId, parseZoneId } from "../core/base/ids.ts";
import type { ClusterOptions } from "./layout/cluster-options.ts";
import type { LayoutStore } from "./layout/layout-store.ts";
import type { ClockMonitor } from "./members/clock-monitor.ts";
import type { ProcessIdentity } from "./members/identity.ts";
import type { MemberEntry } from "./members/member-entry.ts";

interface OwnState {
  readonly options: ClusterOptions;
  readonly identity: ProcessIdentity;
  readonly layouts: LayoutStore;
  readonly clocks: ClockMonitor;
  readonly leaving: boolean;
}

/** The entry that this node gossips about itself. */
export function ownEntry({ options, identity, layouts, clocks, leaving }: OwnState): MemberEntry {
  const { self, config, load } = options;
  const { keys, bytes, hints } = load();
  const known = layouts.known();
  const isMember = known?.active.member(self) !== undefined;
  const asks = !isMember && !layouts.recovering && !layouts.isRemoved;
  const { autoJoin = true, replace = "" } = config;
  const joinsOnOrder = asks && (!autoJoin || replace !== "");
  // No operator can admit a node to a cluster that is still forming.
  const isFounder = known?.document.formed === false && replace === "";
  return {
    id: self,
    incarnation: identity.incarnation,
    nonce: identity.nonce,
    counter: identity.counter,
    url: config.url,
    peerUrl: config.peerUrl,
    region: parseRegionId(config.region),
    zone: parseZoneId(config.zone),
    role: config.role,
    weight: config.weight,
    keys,
    bytes,
    hints,
    wantsToJoin: asks && (!joinsOnOrder || isFounder),
    joinsOnOrder,
    replaces: asks ? replace : "",
    leaving,
    clockIsOff: clocks.isOff,
    takesPieces: true,
    knowsRebalance: true,
    knowsKinds: true,
    knowsTokens: true,
    isOpenAnyway: config.open,
  };
}
