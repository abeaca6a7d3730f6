/** Everything of the node that the service may use. */

import type { Membership } from "../cluster/members/membership.ts";
import type { NamespaceSettingsStore } from "../cluster/settings/namespace-settings.ts";
import type { NamespaceId, NodeId } from "../core/base/ids.ts";
import type { Stamp } from "../core/records/version.ts";
import type { Env } from "../env/env.ts";
import type { LocalChannel } from "../env/local-channel.ts";
import type { DurabilityBarrier } from "../env/meta-store.ts";
import type { ReplicatedStore } from "../replication/replica/replicated-store.ts";
import type { Watches } from "../replication/watch/events.ts";
import type { AdmissionSignals } from "./admission/admission.ts";
import type { TokenKeys } from "./sealer.ts";

export interface ServiceDeps {
  readonly env: Env;
  readonly store: ReplicatedStore;
  readonly watches: Watches;
  /** The other members of its machine, with which it shares rate limits. */
  readonly localChannel?: LocalChannel | undefined;
  readonly membership: Pick<
    Membership,
    "layout" | "lacksNamespaces" | "refusesWrites" | "enableTransactions"
  >;
  readonly settings: Pick<NamespaceSettingsStore, "get">;
  /** A lower bound of the size of a namespace that has a quota. */
  readonly usedBytes: (namespace: NamespaceId) => number;
  /** Undefined if there is no token with this id. */
  readonly tokenName: (id: string) => string | undefined;
  readonly keyring: TokenKeys;
  readonly requestTimeoutMs: number;
  readonly signals: AdmissionSignals;
  /** Replaces ADMISSION_LIMIT_UNITS. */
  readonly limitUnits?: (() => number) | undefined;
  /** While it returns a Retry-After, every namespace is above its rate limit. */
  readonly rateLimitedSeconds?: (() => number | null) | undefined;
  /** Replaces RECEIPT_LIFE_MS. */
  readonly receiptLifeMs?: number | undefined;
  /** Replaces SESSION_ENTRIES_MAX. */
  readonly sessionEntriesMax?: number | undefined;
  readonly staleCacheBytes: number;
  /** This node's wall clock; null until it is known to be close to the clocks of its peers. */
  readonly confirmedWallMs: () => number | null;
  /** The clock that decides expiry, in ms since 1970. `seen` is the newest stamp that the client has seen. */
  readonly nowForExpiryMs: (seen?: Stamp) => number;
  /** The time at which a TTL starts. It is later than that while the clocks disagree. */
  readonly nowForStartMs: (seen?: Stamp) => number;
  /** The wall clock has just jumped forward, and no peer has said yet whether it is right. */
  readonly isClockUnsure: () => boolean;
  readonly barrier?: DurabilityBarrier;
  /** Pulls the newest layout from peers, or from `holder`. */
  readonly refreshLayout: (holder?: NodeId) => Promise<void>;
}
