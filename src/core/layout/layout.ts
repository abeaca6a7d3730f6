/**
 * The layout is a versioned document that assigns shards to nodes. Each version is decided by Paxos among the voters of
 * the previous version.
 */
import type {
  ClusterId,
  MachineId,
  NamespaceId,
  NodeId,
  PartitionId,
  RegionId,
  ZoneId,
} from "../base/ids.ts";

/**
 * `{ n }`: replication factor n, spread over regions first and then over their zones. `{ regions }`: an exact number of
 * copies per region.
 */
export type PlacementPolicy =
  { readonly n: number } | { readonly regions: Readonly<Record<string, number>> };

export interface LayoutMember {
  readonly id: NodeId;
  readonly region: RegionId;
  readonly zone: ZoneId;
  /**
   * Share of the data relative to the others, above 0; 1 unless configured. Gateways own nothing. The members of a
   * machine pool their weights, and own equal parts.
   */
  readonly weight: number;
  readonly role: "storage" | "gateway";
  /** Members with the same label may fail together, with their disks. Absent: it is a machine of its own. */
  readonly machine?: MachineId | undefined;
  /** Its number on its machine, from 0, which decides the partitions that it owns there (stripes.ts). Needs a label. */
  readonly stripe?: number | undefined;
  /** The number of members of its supervisor (`--cores`). Absent without one. Needs a stripe. */
  readonly cores?: number | undefined;
}

export interface NamespaceEntry {
  readonly id: NamespaceId;
  readonly name: string;
  /** A name in `policies`. */
  readonly policy: string;
  /** Fixed at creation. Absent for a plain namespace. */
  readonly kind?: "atomic" | "counters";
  /** The length of a counter's window. Present only for counters. */
  readonly windowSeconds?: number;
  /** Only in an atomic namespace. It can be set after creation, and is never removed (namespace-transactions.ts). */
  readonly transactions?: true;
  /** The id of the restore that has closed it to clients (namespace-restore.ts). Absent while it is open. */
  readonly restoring?: string;
  /** How often it has been opened again, by which a backup notices a restore between two reads. Absent for 0. */
  readonly restores?: number;
  /** Which namespace of another cluster was restored into it (namespace-restore.ts). */
  readonly origin?: string;
}

/** A deleted namespace. Its grants have ended, unless it has an heir (deletions.ts). */
export interface Deletion {
  readonly id: NamespaceId;
  readonly name: string;
  /** A later namespace of this name, for which an operator has reinstated the grants. */
  readonly heir?: NamespaceId | undefined;
}

/** The owners of each partition, in clockwise ring order. Fewer than the policy requires while nodes are missing. */
export type Assignment = readonly (readonly NodeId[])[];

/** A member that is leaving. It hands over its shards first, and is then removed. */
export interface Leaver {
  readonly id: NodeId;
  /** Takes over the leaver's shards one for one, where the policy allows. Null: they are spread over all nodes. */
  readonly successor: NodeId | null;
  /** An operator has declared it permanently lost, so no node waits for data that only it has. */
  readonly isLost: boolean;
}

/**
 * A group of shards that move to new owners. Writes go to both the current and the next owners. Reads use the current
 * owners while `copying`, and the next owners once `switched`. When the round ends, the next owners become current.
 */
export interface RebalanceRound {
  /** The version of the document that began it. */
  readonly id: number;
  readonly phase: "copying" | "switched";
  /** The next owners of the moving shards, by policy and partition. Partitions are in ascending order. */
  readonly next: Readonly<Record<string, ReadonlyMap<PartitionId, readonly NodeId[]>>>;
}

/**
 * The state of a rebalance. Members, weights and policies define the *target layout*, and the assignments are the
 * *current layout*. Each round brings the current layout closer to the target.
 */
export interface Rebalance {
  /**
   * The version of the last document that was a step of a round, or that began the first rebalance. A request made
   * under an older version may assume different owners, and is refused.
   */
  readonly moved: number;
  /** Sorted by id. */
  readonly leaving: readonly Leaver[];
  /** An operator has stopped the rebalance. No round begins until the next order. */
  readonly isPaused: boolean;
  readonly round: RebalanceRound | null;
}

/** What tells a member's machine. */
export type OnMachine = Pick<LayoutMember, "id" | "machine">;

/** The joint phase in which namespace settings move from one kind of majority to another (member-majority.ts). */
export interface Regrouping {
  /** The members of the earlier majorities, with their labels at that time. Sorted by id. */
  readonly before: readonly OnMachine[];
}

/**
 * Members have come to share a machine, so an earlier write may have all its copies on one. It ends when the shards
 * have moved, and the hints and orphaned rows from before are delivered.
 */
export interface Relabelling {
  /** The version of the last document that changed which members share a machine. */
  readonly since: number;
}

export interface LayoutDocument {
  readonly clusterId: ClusterId;
  readonly version: number;
  /** Hex SHA-256 of the previous encoded document; "" for version 1. */
  readonly parent: string;
  /**
   * Starts at 0, and rises when an operator forces a layout. A document of a higher generation overrides any of a lower
   * one, regardless of version.
   */
  readonly generation: number;
  /** How many storage nodes the cluster waits for before it accepts data (countTowardsExpect). */
  readonly expect: number;
  /** False until `expect` members have joined once; client puts are refused until then. Never goes back to false. */
  readonly formed: boolean;
  /** Q: a power of two, 16 to 16384, fixed at creation. */
  readonly partitions: number;
  /** Sorted by id. */
  readonly members: readonly LayoutMember[];
  /** An odd number of storage members, at most 7, spread over regions. */
  readonly voters: readonly NodeId[];
  /** Ids that may never rejoin. */
  readonly removed: readonly NodeId[];
  /** At most 16, by name; `default` always exists. */
  readonly policies: Readonly<Record<string, PlacementPolicy>>;
  /** Sorted by id; `default` (id 1) always exists. */
  readonly namespaces: readonly NamespaceEntry[];
  readonly nextNamespaceId: number;
  /** The current owners of the shards, by policy name. */
  readonly assignments: Readonly<Record<string, Assignment>>;
  /** Null if the cluster has never rebalanced. */
  readonly change: Rebalance | null;
  readonly relabelling?: Relabelling | undefined;
  readonly regrouping?: Regrouping | undefined;
  /** Never falls. Absent until it first rises: read it with `clusterVersionIn` (cluster-version.ts). */
  readonly clusterVersion?: number | undefined;
  /** Oldest first. Absent until a namespace is deleted under cluster version 9. */
  readonly deletions?: readonly Deletion[] | undefined;
}

/** The version under which shards last moved; 0 if none ever has. */
export function movedOf({ change }: LayoutDocument): number {
  return change?.moved ?? 0;
}

/** The replication factor (Dynamo's N): the number of copies that a policy requires. */
export function replicationFactor(policy: PlacementPolicy): number {
  if ("n" in policy) return policy.n;
  let copies = 0;
  for (const region of Object.keys(policy.regions)) copies += policy.regions[region] ?? 0;
  return copies;
}
