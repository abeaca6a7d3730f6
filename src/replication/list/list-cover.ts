/** Decides which nodes a list scans, and how many rows it asks of each. */

import type { NodeId, PartitionId, RegionId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ConsistencyLevel, QuorumGroup } from "../../core/layout/consistency.ts";
import type { Needs } from "../replica/context.ts";
import { requirementFor } from "../routing/plan.ts";
import { nearestFirst } from "../routing/route.ts";

type Deps = Needs<"membership" | "peerTimes" | "region">;

/** The shards that may hold a list's keys, and the consistency that it needs in each. */
export interface ListScope {
  readonly layout: ActiveLayout;
  readonly policy: string;
  /** The only partition of a range within one partition key. Null for all partitions. */
  readonly partition: PartitionId | null;
  /** All of them must be met. */
  readonly levels: readonly ConsistencyLevel[];
}

/** The distinct quorums of a scope. */
export interface Cover {
  /** The responses that each quorum needs. */
  readonly needed: readonly number[];
  /** The quorums in which a node counts, as indexes into `needed`. */
  readonly quorumsOf: ReadonlyMap<NodeId, readonly number[]>;
  /** The number of the scope's shards whose rows a node stores. */
  readonly shardsOf: ReadonlyMap<NodeId, number>;
  readonly shards: number;
}

/** By policy and levels. */
const covers = new WeakMap<ActiveLayout, Map<string, Cover>>();

/** Cached, except for a single shard, and for `local-quorum`, which depends on round-trip times. */
export function coverOf(r: Deps, scope: ListScope): Cover {
  const { layout, policy, partition, levels } = scope;
  if (partition !== null || levels.includes("local-quorum")) return buildCover(r, scope);
  const byName = covers.get(layout) ?? new Map<string, Cover>();
  const name = `${levels.join()} ${policy}`;
  const cover = byName.get(name) ?? buildCover(r, scope);
  covers.set(layout, byName.set(name, cover));
  return cover;
}

function buildCover(r: Deps, scope: ListScope): Cover {
  const partitions = partitionsOf(scope);
  const shardsOf = new Map<NodeId, number>();
  const ownerLists = new Set<readonly NodeId[]>();
  for (const partition of partitions) {
    const { all, reads } = scope.layout.owners(scope.policy, partition);
    for (const node of all) shardsOf.set(node, (shardsOf.get(node) ?? 0) + 1);
    ownerLists.add(reads);
  }
  const distinct = new Map<string, QuorumGroup>();
  for (const reads of ownerLists) {
    for (const quorum of shardQuorums(r, scope, reads)) {
      distinct.set(`${quorum.needed} ${quorum.owners.toSorted().join()}`, quorum);
    }
  }
  const needed: number[] = [];
  const quorumsOf = new Map<NodeId, number[]>();
  for (const quorum of distinct.values()) {
    for (const owner of quorum.owners) {
      const indexes = quorumsOf.get(owner) ?? [];
      indexes.push(needed.length);
      quorumsOf.set(owner, indexes);
    }
    needed.push(quorum.needed);
  }
  return { needed, quorumsOf, shardsOf, shards: partitions.length };
}

export function partitionsOf({ layout, partition }: ListScope): readonly PartitionId[] {
  if (partition !== null) return [partition];
  return Array.from({ length: layout.partitions }, (_, p) => p as PartitionId);
}

/** The quorums that strict gets at the scope's levels would need among these owners. */
export function shardQuorums(
  r: Deps,
  scope: ListScope,
  reads: readonly NodeId[],
): readonly QuorumGroup[] {
  return scope.levels.flatMap((level) => {
    const required = requirementFor(r, scope, reads, { level });
    // Only a shard without owners has no requirement, and no response can cover it.
    return required.ok ? required.requirement.groups : [{ owners: [], needed: 1 }];
  });
}

/**
 * The rows to ask of a node, so that it probably has enough for the next `keys` keys: the binomial mean plus three
 * standard deviations, plus two for small means. Only speed depends on this estimate.
 */
export function quotaOf(cover: Cover, node: NodeId, keys: number): number {
  const share = (cover.shardsOf.get(node) ?? 0) / cover.shards;
  const mean = keys * share;
  return Math.min(keys, Math.ceil(mean + 3 * Math.sqrt(mean * (1 - share))) + 2);
}

/** A set of nodes, and the responses that the quorums lack if all of them respond. */
export class CoverTally {
  readonly #cover: Cover;
  readonly #nodes = new Set<NodeId>();
  /** By quorum. Negative where there are more nodes than needed. */
  readonly #lacking: number[];
  #missing = 0;

  constructor(cover: Cover) {
    this.#cover = cover;
    this.#lacking = [...cover.needed];
    for (const needed of cover.needed) this.#missing += needed;
  }

  get isCovered(): boolean {
    return this.#missing === 0;
  }

  /** Whether the node would count in a quorum that lacks a response. */
  needs(node: NodeId): boolean {
    if (this.#nodes.has(node)) return false;
    return this.#cover.quorumsOf.get(node)?.some((at) => (this.#lacking[at] ?? 0) > 0) === true;
  }

  add(node: NodeId): void {
    if (this.#nodes.has(node)) return;
    this.#nodes.add(node);
    this.#change(node, -1);
  }

  delete(node: NodeId): void {
    if (this.#nodes.delete(node)) this.#change(node, 1);
  }

  #change(node: NodeId, by: number): void {
    for (const at of this.#cover.quorumsOf.get(node) ?? []) {
      const before = this.#lacking[at] ?? 0;
      this.#lacking[at] = before + by;
      this.#missing += Math.max(0, before + by) - Math.max(0, before);
    }
  }
}

/**
 * The owners in the order in which to ask them: whole regions, nearest first. A region usually has one copy of each
 * shard, so nodes taken from all regions in turn would cover the last shard only when nearly all are asked. Nodes that
 * are not up, are overdue, or are among `avoided`, come last.
 */
export function scanOrder(
  r: Deps,
  layout: ActiveLayout,
  cover: Cover,
  avoided: ReadonlySet<NodeId>,
): readonly NodeId[] {
  const { membership } = r;
  const regions = new Map<RegionId | undefined, NodeId[]>();
  const unhealthy: NodeId[] = [];
  for (const node of nearestFirst(r, layout, [...cover.quorumsOf.keys()])) {
    const isPrompt = membership.liveness(node) === "up" && !r.peerTimes.isOverdue(node);
    const isUp = node === membership.self || isPrompt;
    const region = layout.regionOf(node);
    if (isUp && !avoided.has(node)) regions.set(region, [...(regions.get(region) ?? []), node]);
    else unhealthy.push(node);
  }
  if (unhealthy.length === 0) return [...regions.values()].flat();
  // Replacing one node takes most of another region, which then replaces the node's whole region. So an incomplete
  // region goes behind the others that the list must reach anyway, but not behind those farther away.
  const incomplete = new Set(unhealthy.map((node) => layout.regionOf(node)));
  const reached = new CoverTally(cover);
  const first: NodeId[] = [];
  const second: NodeId[] = [];
  for (const [region, nodes] of regions) {
    (reached.isCovered || incomplete.has(region) ? second : first).push(...nodes);
    for (const node of nodes) reached.add(node);
  }
  return [...first, ...second, ...unhealthy];
}
