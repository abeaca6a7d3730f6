/** Plans a request: the owners of its key, and how many of them must respond. */

import type { NodeId, RegionId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import {
  type Consistency,
  consistencyIn,
  countingMachines,
  majorityOf,
  type Requirement,
  type RequirementOutcome,
  requirementOf,
} from "../../core/layout/consistency.ts";
import type { Sibling } from "../../core/records/version.ts";
import type { Needs } from "../replica/context.ts";
import type { Failure, PutRequest } from "../replica/requests.ts";
import { type Route, routeOf } from "./route.ts";

/** Above every round trip. */
const AWAY_MS = 1_000_000_000;

type Deps = Needs<"membership" | "peerTimes" | "region">;

/** The plan of a get. */
export interface Plan {
  readonly route: Route;
  /** The quorum among the owners that are read. */
  readonly requirement: Requirement;
  /** Both the request and its consistency level allow fallbacks. */
  readonly sloppy: boolean;
  /** A session needs more than the request has asked for. */
  readonly isWidened?: true;
}

export interface PutPlan {
  readonly route: Route;
  /** The quorum of each set of owners that is written, in the order of ShardOwners.writes. */
  readonly requirements: readonly Requirement[];
  /** The smallest of these quorums. A sibling that fewer owners hold was certainly not acknowledged. */
  readonly needed: number;
  /** As in Plan. */
  readonly sloppy: boolean;
  /** Fallbacks complete the quorum only once no responsive owner is left to do so. See FanOut. */
  readonly prefersOwners: boolean;
  /** It is a `local-quorum`, which never waits for another region. */
  readonly isRegional: boolean;
}

interface Asked {
  readonly key: Key;
  readonly consistency: Consistency;
  readonly sloppy: boolean;
}

/**
 * Caches requirements so that the hot path allocates none. The key is the layout's own array of owners, which lives as
 * long as the layout. `local-quorum` is not cached, because it also depends on round-trip times.
 */
const known = new WeakMap<readonly NodeId[], Map<string | number, RequirementOutcome>>();

export function planOf(r: Deps, request: Asked): Plan | Failure {
  const route = routeNow(r, request.key);
  if ("status" in route) return route;
  const required = requirementFor(r, route, route.owners.reads, request.consistency);
  if (!required.ok) return required.failure;
  const sloppy = request.sloppy && !required.strict;
  return { route, requirement: required.requirement, sloppy };
}

export function putPlanOf(
  r: Deps,
  request: Asked & Partial<Pick<PutRequest, "session">>,
): PutPlan | Failure {
  const route = routeNow(r, request.key);
  if ("status" in route) return route;
  const { writes } = route.owners;
  const requirements: Requirement[] = [];
  let needed = Number.POSITIVE_INFINITY;
  let sloppy = request.sloppy && !isOwnedHereAlone(r, route);
  for (const set of writes) {
    const consistency = consistencyIn(set, writes, request.consistency);
    const required = requirementFor(r, route, set, consistency);
    if (!required.ok) return required.failure;
    requirements.push(required.requirement);
    needed = Math.min(needed, required.requirement.needed);
    sloppy &&= !required.strict;
  }
  const prefersOwners = (request.session ?? null) !== null;
  const isRegional = "level" in request.consistency && request.consistency.level === "local-quorum";
  return { route, requirements, needed, sloppy, prefersOwners, isRegional };
}

/**
 * Whether all owners are on this node's machine, which has several nodes. Its clients see one server, so a write gets
 * no fallback then. That would coordinate without having seen the key: its delete would leave the value as a sibling.
 */
export function isOwnedHereAlone(
  { membership }: Needs<"membership">,
  { layout, owners }: Route,
): boolean {
  if (!layout.hasSharedMachines) return false;
  const machine = layout.machineOf(membership.self);
  for (const owner of owners.all) if (layout.machineOf(owner) !== machine) return false;
  return true;
}

function routeNow(r: Deps, key: Key): Route | Failure {
  const layout = r.membership.layout();
  if (layout === undefined || !layout.document.formed) return { status: "not-formed" };
  return routeOf(layout, key) ?? { status: "namespace-not-found" };
}

export function requirementFor(
  r: Deps,
  { layout, policy }: Pick<Route, "layout" | "policy">,
  owners: readonly NodeId[],
  consistency: Consistency,
): RequirementOutcome {
  const name = "count" in consistency ? consistency.count : consistency.level;
  const stored = known.get(owners)?.get(name);
  if (stored !== undefined) return stored;
  const ofNodes = requirementOf({
    consistency,
    owners,
    replicationFactor: layout.replicationFactor(policy),
    layout,
    coordinatorRegion: r.region,
    regionRank: regionRank(r, layout, owners),
  });
  const required = layout.hasSharedMachines ? countingMachines(ofNodes, layout) : ofNodes;
  if (name !== "local-quorum") {
    const byName = known.get(owners) ?? new Map<string | number, RequirementOutcome>();
    byName.set(name, required);
    known.set(owners, byName);
  }
  return required;
}

/**
 * Adds the quorum recorded in a sibling, by which readers judge it, to that of the request. They differ only for a
 * retry under an idempotency key, which sends the sibling of its first attempt and must meet both.
 */
export function withTermsOf(first: Sibling, plan: PutPlan): PutPlan {
  const sloppy = plan.sloppy && first.sloppy;
  const isMet = plan.requirements.every(
    ({ needed, owners }) => needed >= Math.min(first.writeQuorum, owners.length),
  );
  if (isMet && sloppy === plan.sloppy) return plan;
  const requirements = plan.requirements.map((one) => ({
    ...one,
    needed: Math.max(one.needed, Math.min(first.writeQuorum, one.owners.length)),
  }));
  const needed = Math.min(...requirements.map((one) => one.needed));
  return { ...plan, requirements, needed, sloppy };
}

/**
 * Whether the owner counts for the put. With `local-quorum` owners in other regions do not, unless the put is a retry
 * that needs more acknowledgements than its groups do.
 */
export function countsTo({ requirements }: PutPlan, owner: NodeId): boolean {
  return requirements.some((one) => one.owners.includes(owner) && countsIn(one, owner));
}

function countsIn({ groups, needed }: Requirement, owner: NodeId): boolean {
  let neededOfGroups = 0;
  for (const group of groups) {
    if (group.owners.includes(owner)) return true;
    neededOfGroups += group.needed;
  }
  return needed > neededOfGroups;
}

/**
 * Ranks a region by the round-trip time to a majority of its owners. Each missing owner of that majority puts it behind
 * the complete regions, so that a node without local owners does not pick a region that cannot respond.
 */
function regionRank(
  r: Needs<"membership" | "peerTimes">,
  layout: Pick<ActiveLayout, "regionOf">,
  owners: readonly NodeId[],
): (region: RegionId) => number {
  const isResponsive = (owner: NodeId) =>
    r.membership.liveness(owner) !== "down" && !r.peerTimes.isSilent(owner);
  return (region) => {
    const all = owners.filter((owner) => layout.regionOf(owner) === region);
    const times = all.filter(isResponsive).map((owner) => r.membership.roundTripMs(owner));
    const asked = times.sort((a, b) => a - b).slice(0, majorityOf(all.length));
    return (majorityOf(all.length) - asked.length) * AWAY_MS + (asked.at(-1) ?? 0);
  };
}
