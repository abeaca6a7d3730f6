/** What the composition root (node.ts) gives to membership. */

import type { ClusterId, NodeId } from "../../core/base/ids.ts";
import type { Env } from "../../env/env.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import type { OtherProcess } from "../members/identity.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { ProcessReport, ReadsReport, SpaceReport } from "../members/member-report.ts";
import type { PeerChannel } from "../peers/wire/peer-channel.ts";

/** The part of the node's configuration that membership reads. */
export interface ClusterConfig {
  readonly region: string;
  readonly zone: string;
  /** The label that the nodes of one machine share. Default: the node is a machine of its own. */
  readonly machine?: string;
  /** The computer that it runs on. Unlike `machine`, it is only reported, and may change with any restart. */
  readonly host?: string;
  /** As in MemberPlatform. Default: false. */
  readonly lacksFullFsync?: boolean;
  /** A supervised member's number on its machine. From `cores` upwards, it is to leave. Both need `machine`. */
  readonly stripe?: number;
  /** How many members its supervisor runs (`--cores`). Default: the node has no supervisor. */
  readonly cores?: number;
  readonly weight: number;
  readonly role: "storage" | "gateway";
  /** Client-facing base address that peers may show to users, such as `http://10.0.0.1:7070`. */
  readonly url: string;
  /** A supervised member's own client address. Its `url` is that of the whole machine. */
  readonly ownUrl?: string;
  /** Peer-facing base address. */
  readonly peerUrl: string;
  /** Seed addresses. Without them and `founders`, the node resumes the cluster in its directory, or creates one. */
  readonly join: readonly string[];
  /** Further seed addresses, of nodes that create the cluster together if none of them has one. Default: none. */
  readonly founders?: readonly string[];
  /**
   * Without `join` and `founders`, the node is its cluster's only founder, so that it joins a surviving member that
   * calls. Default: it creates a cluster at once.
   */
  readonly listensBeforeCreating?: boolean;
  /** Replaces FOUNDERS_LISTEN_MS. Only the simulator sets it. */
  readonly foundersListenMs?: number;
  /** False: a new node waits until an operator admits it to a formed cluster. Default: true. */
  readonly autoJoin?: boolean;
  /** A new node at the peer address of a storage member acts as if `replace` named that member. Default: false. */
  readonly autoReplace?: boolean;
  /** Names the dead member whose shards a new node takes over. Ignored once the node is a member. */
  readonly replace?: string;
  /** How many storage nodes or supervisors the cluster waits for before it accepts data. Used only by the creator. */
  readonly bootstrapExpect: number;
  /** Q, used only by the creator. */
  readonly partitions: number;
  /** Replication factor of the policy `default`, used only by the creator. */
  readonly copies: number;
  readonly gossipIntervalMs: number;
  /** How long a cluster with data waits for more newcomers before it admits them. Default: JOIN_PAUSE_MS. */
  readonly joinPauseMs?: number;
  /** How long a rebalance round waits for a silent member. Default: REBALANCE_AWAY_MS. */
  readonly rebalanceAwayMs?: number;
  /** The most shards that one rebalance round moves. Default: REBALANCE_ROUND_SHARDS_MAX. */
  readonly roundShardsMax?: number;
  /**
   * For tests: a cluster that this node creates has the previous cluster version, and the node never proposes to raise
   * it. Default: false.
   */
  readonly holdsClusterVersion?: boolean;
  /** Never require a token on this node. For use behind other access control, or while clients migrate to tokens. */
  readonly open: boolean;
  /** Only local programs can reach this node. They need no token until the cluster has its first one. */
  readonly loopbackOnly: boolean;
}

export interface ClusterOptions {
  readonly env: Env;
  /** Each `set` is synced to the disk before it returns, even where rows are not (`durability=process`). */
  readonly meta: MetaStore;
  readonly channel: PeerChannel;
  /** Measured round-trip time to the node. Undefined before its first response. */
  readonly roundTripMs: (node: NodeId) => number | undefined;
  /** How many requests of any kind to the node have got no response. It never falls. */
  readonly lostRequests: (node: NodeId) => number;
  /** Called when a member has restarted. */
  readonly onNewProcess: (node: NodeId) => void;
  readonly self: NodeId;
  /** From the data directory; undefined while the node belongs to no cluster. */
  readonly clusterId: ClusterId | undefined;
  /** How often this data directory was started, by its own count. */
  readonly incarnation: number;
  readonly config: ClusterConfig;
  readonly load: () => Pick<MemberEntry, "keys" | "bytes" | "hints">;
  /** Free space on the data directory's disk; 0 if unknown. */
  readonly freeBytes: () => number;
  /** The typical duration of a recent fsync; null if there were too few. */
  readonly fsyncMs: () => number | null;
  /** Called once per gossip round. */
  readonly processReport: () => ProcessReport;
  /** Called once per gossip round. */
  readonly spaceReport: () => SpaceReport;
  /** Called once per gossip round. */
  readonly readsReport?: () => ReadsReport | undefined;
  /** Whether `/readyz` returns 200. Called once per gossip round. */
  readonly isReady: () => boolean;
  /** True also when the only rows are not committed yet. */
  readonly hasRows: () => boolean;
  /**
   * True when this database may have forgotten what it promised to other voters: it was lost, restored, damaged or
   * cloned. An unclean stop alone forgets no promise, because promises are always synced.
   */
  readonly actorIsNew: boolean;
  /**
   * Called when another process runs, or ran, under this node's id, and so has acknowledged writes that this database
   * lacks. Leaves a durable mark for the next start. This process acknowledges nothing more. @throws DiskFullError
   */
  readonly onReplaced: (other: OtherProcess) => void;
  /** Called when the cluster removes this node, and at every later start. The node has nothing left to serve. */
  readonly onRemoved: () => void;
  /** Called once, if this release must not run beside the cluster's (upgrade-check.ts). The node should then stop. */
  readonly onClusterTooOld: (reason: string) => void;
  /** False while this node checks with its peers whether its database was rolled back, and so forgot promises. */
  readonly mayVote: () => boolean;
  /** True while that check must also keep the node from acknowledging writes (`--wait-for-co-owners`). */
  readonly blocksWrites?: () => boolean;
}
