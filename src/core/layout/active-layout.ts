import type { NamespaceId, NodeId, PartitionId, RegionId } from "../base/ids.ts";
import { own } from "../base/own.ts";
import { BoundedMap } from "../collections/bounded-map.ts";
import { orderByMachine } from "./fallback-order.ts";
import {
  type LayoutDocument,
  type LayoutMember,
  type NamespaceEntry,
  type PlacementPolicy,
  replicationFactor,
} from "./layout.ts";
import { type MachineKey, machineOf } from "./machines.ts";
import { buildRing, type Ring, walk } from "./ring.ts";
import {
  isSameOwners,
  isSameSet,
  movingOwners,
  type ShardOwners,
  stableOwners,
} from "./shard-owners.ts";
import { type StripedMachine, stripedMachine, stripeGroups } from "./stripes.ts";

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
  /** False if every storage member is alone on its machine, so that counting machines is counting nodes. */
  readonly hasSharedMachines: boolean;
  /** A node that is not a member is a machine of its own. */
  machineOf(node: NodeId): MachineKey;
  /**
   * The member of `node`'s machine that should handle the shard: its owner there, or else the one that the stripe rule
   * picks. `node` itself if it is alone there, or is not a member. After the first call, it allocates nothing.
   */
  memberFor(node: NodeId, policy: string, partition: PartitionId): NodeId;
  namespaceByName(name: string): NamespaceEntry | undefined;
  namespaceById(id: NamespaceId): NamespaceEntry | undefined;
  /**
   * The owners of the shard (the namespace's policy, partition), for writes and for reads. This is the only place that
   * computes them. After the first call for a shard, it costs two index operations and allocates nothing.
   */
  owners(policy: string, partition: PartitionId): ShardOwners;
  /** The number of copies that the policy requires, even while there are fewer nodes. */
  replicationFactor(policy: string): number;
  /**
   * The rest of the preference list: all storage members that do not own the shard and are not leaving, in clockwise
   * order. If the policy names regions, only nodes in the owner's region, so that data stays there. Empty if `owner`
   * does not own the shard. Where members share machines, the order is that of orderByMachine.
   */
  fallbacks(policy: string, partition: PartitionId, owner: NodeId): readonly NodeId[];
  regionOf(node: NodeId): RegionId | undefined;
}

/** Total node ids in the cache of ring walks, at 8 bytes each. Fits all walks of a small cluster. */
const WALK_IDS_MAX = 1_000_000;
const NONE: readonly NodeId[] = [];

interface CompiledPolicy {
  readonly name: string;
  readonly policy: PlacementPolicy;
  readonly copies: number;
  /** By partition, once they have been asked for. */
  readonly owners: (ShardOwners | undefined)[];
  /** The distinct values of `owners`, by a hash of their ids. */
  readonly interned: Map<number, ShardOwners>;
}

/** REQUIRES: a valid document (validateLayout). Builds only the lookup maps; owners and the ring are built lazily. */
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

class CompiledLayout implements ActiveLayout {
  readonly document: LayoutDocument;
  readonly version: number;
  readonly partitions: number;
  readonly moved: number;
  readonly lost: ReadonlySet<NodeId>;
  readonly hasSharedMachines: boolean;
  readonly #machines: ReadonlyMap<NodeId, MachineKey>;
  readonly #leaving: ReadonlySet<NodeId>;
  readonly #members: ReadonlyMap<NodeId, LayoutMember>;
  readonly #numbers: ReadonlyMap<NodeId, number>;
  readonly #byName: ReadonlyMap<string, NamespaceEntry>;
  readonly #byId: ReadonlyMap<NamespaceId, NamespaceEntry>;
  readonly #policies: ReadonlyMap<string, CompiledPolicy>;
  #ring: Ring | undefined;
  #striped: ReadonlyMap<NodeId, StripedMachine> | undefined;
  /** Cache of fallback lists by partition, policy, and the owner or its region if they matter. Evicts the oldest. */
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
    this.#machines = new Map(document.members.map((member) => [member.id, machineOf(member)]));
    const storage = document.members.filter(({ role }) => role === "storage");
    this.hasSharedMachines = new Set(storage.map(machineOf)).size < storage.length;
    this.#numbers = new Map(document.members.map(({ id }, index) => [id, index + 1]));
    this.#byName = new Map(document.namespaces.map((entry) => [entry.name, entry]));
    this.#byId = new Map(document.namespaces.map((entry) => [entry.id, entry]));
    this.#policies = new Map(
      Object.entries(document.policies).map(([name, policy]) => [
        name,
        {
          name,
          policy,
          copies: replicationFactor(policy),
          owners: new Array(document.partitions),
          interned: new Map(),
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

  machineOf(node: NodeId): MachineKey {
    return this.#machines.get(node) ?? node;
  }

  memberFor(node: NodeId, policy: string, partition: PartitionId): NodeId {
    this.#striped ??= this.#stripeMachines();
    const machine = this.#striped.get(node);
    if (machine === undefined) return node;
    // The read set has the rows, so one of its nodes coordinates a put.
    for (const owner of this.owners(policy, partition).reads) {
      if (this.#striped.get(owner) === machine && !this.lost.has(owner)) return owner;
    }
    return machine.members[machine.table[partition] as number] as NodeId;
  }

  /** By member, for those that share a machine. The rule picks leavers only where no member stays. */
  #stripeMachines(): ReadonlyMap<NodeId, StripedMachine> {
    const striped = new Map<NodeId, StripedMachine>();
    for (const onMachine of stripeGroups(this.document.members)) {
      if (onMachine.length === 1) continue;
      const staying = onMachine.filter(({ id }) => !this.#leaving.has(id));
      const machine = stripedMachine(staying.length > 0 ? staying : onMachine, this.partitions);
      for (const { id } of onMachine) striped.set(id, machine);
    }
    return striped;
  }

  namespaceByName(name: string): NamespaceEntry | undefined {
    return this.#byName.get(name);
  }

  namespaceById(id: NamespaceId): NamespaceEntry | undefined {
    return this.#byId.get(id);
  }

  owners(policy: string, partition: PartitionId): ShardOwners {
    const compiled = this.#policy(policy);
    return compiled.owners[partition] ?? this.#intern(compiled, partition);
  }

  /**
   * Partitions with the same owners in the same order share one object. Thousands of partitions have few distinct
   * lists, so data cached per object (replication/routing/plan.ts) fits the CPU cache.
   */
  #intern({ name, owners, interned }: CompiledPolicy, partition: PartitionId): ShardOwners {
    const present = this.document.assignments[name]?.[partition];
    if (present === undefined)
      throw new Error(`No partition ${partition} in layout ${this.version}`);
    const round = this.document.change?.round;
    const next = round && own(round.next, name)?.get(partition);
    let hash = 0;
    for (const id of next ? [...present, ...next] : present)
      hash = (hash * 1_031 + (this.#numbers.get(id) ?? 0)) & 0x3fff_ffff;
    let shared = interned.get(hash);
    if (
      !shared ||
      !isSameSet(shared.writes[0], present) ||
      !isSameSet(shared.writes[1] ?? NONE, next ?? NONE)
    ) {
      // Copy the lists: the next document may share them with this one, yet have different policies or regions.
      shared = next
        ? movingOwners(round.phase, [...present], [...next])
        : stableOwners([...present]);
      interned.set(hash, shared);
    }
    owners[partition] = shared;
    return shared;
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
    const key = `${partition} ${this.hasSharedMachines ? owner : pinned} ${policy}`;
    const known = this.#walks.get(key);
    if (known !== undefined) return known;
    this.#ring ??= buildRing(this.document.members);
    const clockwise = walk(this.#ring, partition, this.partitions).filter(
      (node) =>
        !owners.includes(node) &&
        !this.#leaving.has(node) &&
        (pinned === "" || this.regionOf(node) === pinned),
    );
    const others = this.hasSharedMachines
      ? orderByMachine(clockwise, owner, owners, {
          machineOf: (node) => this.machineOf(node),
          memberFor: (node) => this.memberFor(node, policy, partition),
        })
      : clockwise;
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
