import type { NamespaceId, NodeId, PartitionId, RegionId } from "../base/ids.ts";
import { own } from "../base/own.ts";
import { BoundedMap } from "../collections/bounded-map.ts";
import {
  type Assignment,
  type LayoutDocument,
  type LayoutMember,
  type NamespaceEntry,
  type PlacementPolicy,
  type RebalanceRound,
  replicationFactor,
} from "./layout.ts";
import { buildRing, type Ring, walk } from "./ring.ts";
import { isSameOwners, movingOwners, type ShardOwners, stableOwners } from "./shard-owners.ts";

/** An immutable layout document, indexed for fast lookup. A node builds one whenever it adopts a document. */
export interface ActiveLayout {
  readonly document: LayoutDocument;
  readonly version: number;
  readonly partitions: number;
  /** See Rebalance.moved; 0 if the cluster has never rebalanced. */
  readonly moved: number;
  /** Members that an operator has declared permanently lost. No node waits for data that only they have. */
  readonly lost: ReadonlySet<NodeId>;
  member(node: NodeId): LayoutMember | undefined;
  namespaceByName(name: string): NamespaceEntry | undefined;
  namespaceById(id: NamespaceId): NamespaceEntry | undefined;
  /**
   * The owners of the shard (the namespace's policy, partition), for writes and for reads. This is the only place that
   * computes them. It costs two index operations and allocates nothing.
   */
  owners(policy: string, partition: PartitionId): ShardOwners;
  /** The number of copies that the policy requires, even while there are fewer nodes. */
  replicationFactor(policy: string): number;
  /**
   * The rest of the preference list: all storage members that do not own the shard and are not leaving, in clockwise
   * order. If the policy names regions, only nodes in the owner's region, so that data stays there. Empty if `owner`
   * does not own the shard.
   */
  fallbacks(policy: string, partition: PartitionId, owner: NodeId): readonly NodeId[];
  regionOf(node: NodeId): RegionId | undefined;
}

/** Total node ids in the cache of ring walks, at 8 bytes each. Fits all walks of a small cluster. */
const WALK_IDS_MAX = 1_000_000;

interface CompiledPolicy {
  readonly name: string;
  readonly policy: PlacementPolicy;
  readonly copies: number;
  /** By partition. */
  readonly owners: readonly ShardOwners[];
}

/** REQUIRES: a valid document (validateLayout). Builds only the lookup maps; the ring is built lazily. */
export function compileLayout(document: LayoutDocument): ActiveLayout {
  return new CompiledLayout(document);
}

/**
 * Whether every shard that both layouts have kept its owners for the whole time between them. Policies may have been
 * added or removed meanwhile, along with their shards.
 */
export function hasOwnersOf(layout: ActiveLayout, before: ActiveLayout): boolean {
  if (layout.partitions !== before.partitions || layout.moved !== before.moved) return false;
  return Object.keys(before.document.policies).every((policy) => {
    if (layout.document.policies[policy] === undefined) return true;
    for (let p = 0; p < before.partitions; p++) {
      const partition = p as PartitionId;
      if (!isSameOwners(layout.owners(policy, partition), before.owners(policy, partition))) {
        return false;
      }
    }
    return true;
  });
}

/**
 * Interns owner lists: partitions with the same owners in the same order share one object. Thousands of partitions have
 * few distinct lists, so data cached per object (replication/routing/plan.ts) fits the CPU cache.
 */
function shareOwners(
  assignment: Assignment,
  round: RebalanceRound | null,
  policy: string,
): readonly ShardOwners[] {
  const known = new Map<string, ShardOwners>();
  const moving = round === null ? undefined : own(round.next, policy);
  return assignment.map((owners, partition) => {
    const next = moving?.get(partition as PartitionId);
    const name = next === undefined ? owners.join() : `${owners.join()}>${next.join()}`;
    // Copy the lists: the next document may share them with this one, yet have different policies or regions.
    const shared =
      known.get(name) ??
      (round === null || next === undefined
        ? stableOwners([...owners])
        : movingOwners(round.phase, [...owners], [...next]));
    known.set(name, shared);
    return shared;
  });
}

class CompiledLayout implements ActiveLayout {
  readonly document: LayoutDocument;
  readonly version: number;
  readonly partitions: number;
  readonly moved: number;
  readonly lost: ReadonlySet<NodeId>;
  readonly #leaving: ReadonlySet<NodeId>;
  readonly #members: ReadonlyMap<NodeId, LayoutMember>;
  readonly #byName: ReadonlyMap<string, NamespaceEntry>;
  readonly #byId: ReadonlyMap<NamespaceId, NamespaceEntry>;
  readonly #policies: ReadonlyMap<string, CompiledPolicy>;
  #ring: Ring | undefined;
  /** Cache of fallback lists by partition, policy and (if the policy names regions) region. Evicts the oldest. */
  readonly #walks: BoundedMap<string, readonly NodeId[]>;

  constructor(document: LayoutDocument) {
    this.document = document;
    this.version = document.version;
    this.partitions = document.partitions;
    this.moved = document.change?.moved ?? 0;
    const leaving = document.change?.leaving ?? [];
    this.#leaving = new Set(leaving.map(({ id }) => id));
    this.lost = new Set(leaving.filter(({ isLost }) => isLost).map(({ id }) => id));
    this.#members = new Map(document.members.map((member) => [member.id, member]));
    this.#byName = new Map(document.namespaces.map((entry) => [entry.name, entry]));
    this.#byId = new Map(document.namespaces.map((entry) => [entry.id, entry]));
    this.#policies = new Map(
      Object.entries(document.policies).map(([name, policy]) => [
        name,
        {
          name,
          policy,
          copies: replicationFactor(policy),
          owners: shareOwners(
            document.assignments[name] ?? [],
            document.change?.round ?? null,
            name,
          ),
        },
      ]),
    );
    this.#walks = new BoundedMap(
      Math.max(1, Math.floor(WALK_IDS_MAX / Math.max(1, document.members.length))),
    );
  }

  member(node: NodeId): LayoutMember | undefined {
    return this.#members.get(node);
  }

  namespaceByName(name: string): NamespaceEntry | undefined {
    return this.#byName.get(name);
  }

  namespaceById(id: NamespaceId): NamespaceEntry | undefined {
    return this.#byId.get(id);
  }

  owners(policy: string, partition: PartitionId): ShardOwners {
    const owners = this.#policy(policy).owners[partition];
    if (owners === undefined)
      throw new Error(`No partition ${partition} in layout ${this.version}`);
    return owners;
  }

  replicationFactor(policy: string): number {
    return this.#policy(policy).copies;
  }

  fallbacks(policy: string, partition: PartitionId, owner: NodeId): readonly NodeId[] {
    const owners = this.owners(policy, partition).all;
    const region = this.regionOf(owner);
    if (region === undefined || !owners.includes(owner)) return [];
    const compiled = this.#policy(policy);
    const pinned = "regions" in compiled.policy ? region : "";
    const key = `${partition} ${pinned} ${policy}`;
    const known = this.#walks.get(key);
    if (known !== undefined) return known;
    this.#ring ??= buildRing(this.document.members);
    const others = walk(this.#ring, partition, this.partitions).filter(
      (node) =>
        !owners.includes(node) &&
        !this.#leaving.has(node) &&
        (pinned === "" || this.regionOf(node) === pinned),
    );
    this.#walks.set(key, others);
    return others;
  }

  regionOf(node: NodeId): RegionId | undefined {
    return this.#members.get(node)?.region;
  }

  #policy(name: string): CompiledPolicy {
    const policy = this.#policies.get(name);
    if (policy === undefined) {
      const known = [...this.#policies.keys()].join(", ");
      throw new Error(
        `No placement policy "${name}" in layout ${this.version}, which has: ${known}`,
      );
    }
    return policy;
  }
}
