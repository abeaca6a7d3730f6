import type { NodeId } from "../../core/base/ids.ts";
import type { MemberParts } from "../members/member-list.ts";
import type { Reachability } from "../members/reachability.ts";
import type { Acceptor } from "./acceptor.ts";
import type { LayoutStore } from "./layout-store.ts";
import type { LayoutProposer } from "./proposer.ts";
import type { Serial } from "./serial.ts";

/** The dependencies of the parts that decide or adopt layouts. Each part picks the ones it needs. */
export interface ConsensusParts extends MemberParts {
  readonly self: NodeId;
  readonly layouts: LayoutStore;
  readonly reachability: Reachability;
  readonly acceptor: Acceptor;
  readonly proposer: LayoutProposer;
  readonly decisions: Serial;
  /** Adopts a peer's layout with the settings of its new namespaces. @throws as LayoutStore.adoptEncoded */
  readonly adoptLayout: (node: NodeId, encoded: Uint8Array) => Promise<void>;
  /** Syncs settings and access tokens with a peer in both directions. @throws PeerError; DiskFullError */
  readonly takeSettings: (node: NodeId) => Promise<unknown>;
}

export type Uses<Name extends keyof ConsensusParts> = Pick<ConsensusParts, Name>;
