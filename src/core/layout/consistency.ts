import { assert } from "../base/assert.ts";
import type { NodeId, RegionId } from "../base/ids.ts";
import type { ActiveLayout } from "./active-layout.ts";
import type { MachineKey } from "./machines.ts";

/** Peer messages and stored settings name a level by its index, so new ones are appended. */
export const CONSISTENCY_LEVELS = ["one", "local-quorum", "quorum", "each-quorum", "all"] as const;
export type ConsistencyLevel = (typeof CONSISTENCY_LEVELS)[number];

/** A named level, or an explicit count (r= for reads, w= for writes). */
export type Consistency = { readonly level: ConsistencyLevel } | { readonly count: number };

/** `needed` of these owners must respond. */
export interface QuorumGroup {
  readonly owners: readonly NodeId[];
  readonly needed: number;
}

/**
 * The responses that a request needs. Every group must reach its quorum. An owner outside all groups is also asked, but
 * does not count.
 */
export interface Requirement {
  readonly owners: readonly NodeId[];
  readonly groups: readonly QuorumGroup[];
  /** The total, normally the sum over the groups. A sibling records it as its w. A retried put may need more. */
  readonly needed: number;
  /** Set if the quorum counts machines, each of them once. Otherwise it counts nodes. See countingMachines. */
  readonly machineOf?: (node: NodeId) => MachineKey;
}

export type RequirementOutcome =
  | {
      readonly ok: true;
      readonly requirement: Requirement;
      /** The level itself forbids fallbacks, whatever the request says. */
      readonly strict: boolean;
    }
  | { readonly ok: false; readonly failure: CountFailure };

/** The count exceeds the replication factor (400) or the current number of owners (503). */
type CountFailure =
  | { readonly status: "count-above-policy"; readonly asked: number; readonly copies: number }
  | { readonly status: "count-above-owners"; readonly asked: number; readonly owners: number };

export interface RequirementArgs {
  readonly consistency: Consistency;
  /** The shard's owners in the current layout. */
  readonly owners: readonly NodeId[];
  /** The number of copies that the policy requires, even while there are fewer nodes. */
  readonly replicationFactor: number;
  readonly layout: Pick<ActiveLayout, "regionOf">;
  readonly coordinatorRegion: RegionId;
  /** Lower is nearer. Used only when no owner is in the coordinator's region. */
  readonly regionRank: (region: RegionId) => number;
}

/** The levels whose writers have chosen not to wait for other regions. */
export function isBelowQuorum(consistency: Consistency): boolean {
  if ("count" in consistency) return consistency.count === 1;
  return consistency.level === "one" || consistency.level === "local-quorum";
}

/** Any two majorities intersect. */
export function majorityOf(n: number): number {
  return Math.floor(n / 2) + 1;
}

/** The size of the smallest subset that intersects every majority. */
export function blockOf(owners: number): number {
  return owners - majorityOf(owners) + 1;
}

/**
 * The consistency that a put requires of one of its owner sets. During a rebalance one set may be smaller than the
 * other, and an explicit count is then capped at its size. requirementOf rejects a count that exceeds every set.
 */
export function consistencyIn(
  set: readonly NodeId[],
  sets: readonly (readonly NodeId[])[],
  consistency: Consistency,
): Consistency {
  if (!("count" in consistency) || consistency.count <= set.length) return consistency;
  const isEnoughElsewhere = sets.some(({ length }) => length >= consistency.count);
  return isEnoughElsewhere ? { count: set.length } : consistency;
}

/** Converts a consistency level or count (Dynamo's R and W) into the quorums that must respond. */
export function requirementOf(args: RequirementArgs): RequirementOutcome {
  const { consistency, owners, replicationFactor } = args;
  if ("count" in consistency) {
    const { count } = consistency;
    assert(Number.isInteger(count) && count >= 1, "a count must be an integer of 1 or more");
    // The replication factor may just have been lowered, while the shard still has its old owners.
    if (count > replicationFactor && count > owners.length) {
      return {
        ok: false,
        failure: { status: "count-above-policy", asked: count, copies: replicationFactor },
      };
    }
    return ofAll(owners, count, false);
  }
  switch (consistency.level) {
    case "one":
      return ofAll(owners, 1, false);
    case "quorum":
      return ofAll(owners, majorityOf(owners.length), false);
    case "all":
      return ofAll(owners, Math.max(owners.length, 1), true);
    case "local-quorum":
      return localQuorum(args);
    case "each-quorum":
      return eachQuorum(args);
  }
}

/**
 * Makes a quorum count machines if its owners lie on distinct ones. A set with two owners on one machine is from before
 * the labels, and counts nodes until its shard has moved: it might have too few machines for any quorum.
 */
export function countingMachines(
  outcome: RequirementOutcome,
  layout: Pick<ActiveLayout, "machineOf">,
): RequirementOutcome {
  if (!outcome.ok) return outcome;
  const { requirement } = outcome;
  const machineOf = (node: NodeId): MachineKey => layout.machineOf(node);
  if (new Set(requirement.owners.map(machineOf)).size < requirement.owners.length) return outcome;
  return { ...outcome, requirement: { ...requirement, machineOf } };
}

function ofAll(owners: readonly NodeId[], needed: number, strict: boolean): RequirementOutcome {
  if (needed > owners.length) {
    return {
      ok: false,
      failure: { status: "count-above-owners", asked: needed, owners: owners.length },
    };
  }
  return { ok: true, requirement: { owners, groups: [{ owners, needed }], needed }, strict };
}

function localQuorum(args: RequirementArgs): RequirementOutcome {
  const { owners } = args;
  const byRegion = ownersByRegion(args);
  const local = byRegion.get(args.coordinatorRegion) ?? nearestRegion(byRegion, args.regionRank);
  if (local === undefined) return ofAll(owners, 1, false);
  const needed = majorityOf(local.length);
  return {
    ok: true,
    requirement: { owners, groups: [{ owners: local, needed }], needed },
    strict: false,
  };
}

function eachQuorum(args: RequirementArgs): RequirementOutcome {
  const groups: QuorumGroup[] = [];
  let needed = 0;
  for (const owners of ownersByRegion(args).values()) {
    const majority = majorityOf(owners.length);
    groups.push({ owners, needed: majority });
    needed += majority;
  }
  if (groups.length === 0) return ofAll(args.owners, 1, true);
  return { ok: true, requirement: { owners: args.owners, groups, needed }, strict: true };
}

function ownersByRegion(args: RequirementArgs): Map<RegionId, NodeId[]> {
  const byRegion = new Map<RegionId, NodeId[]>();
  for (const owner of args.owners) {
    const region = args.layout.regionOf(owner);
    assert(region !== undefined, "an owner must be a member of its layout");
    const others = byRegion.get(region);
    if (others === undefined) byRegion.set(region, [owner]);
    else others.push(owner);
  }
  return byRegion;
}

/** Ties are broken by name, so that a retried request counts the same nodes. */
function nearestRegion(
  byRegion: ReadonlyMap<RegionId, readonly NodeId[]>,
  regionRank: (region: RegionId) => number,
): readonly NodeId[] | undefined {
  let nearest: RegionId | undefined;
  let nearestRank = 0;
  for (const region of byRegion.keys()) {
    const rank = regionRank(region);
    const isNearer =
      nearest === undefined || rank < nearestRank || (rank === nearestRank && region < nearest);
    if (!isNearer) continue;
    nearest = region;
    nearestRank = rank;
  }
  return nearest === undefined ? undefined : byRegion.get(nearest);
}
