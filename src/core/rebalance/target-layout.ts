/**
 * Changes the target layout: members, leavers and replication factors. This moves no data by itself. Rebalance rounds
 * do that afterwards (next-step.ts).
 */

import { counted } from "../base/counted.ts";
import type { NodeId } from "../base/ids.ts";
import { MEMBERS_MAX } from "../base/limits.ts";
import { own } from "../base/own.ts";
import type {
  LayoutDocument,
  LayoutMember,
  Leaver,
  PlacementPolicy,
  Rebalance,
} from "../layout/layout.ts";
import { replicationFactor } from "../layout/layout.ts";
import { checkWeight } from "../layout/layout-checks.ts";
import { areSameMembers, checkRegionsExist, type MembersChange } from "../layout/layout-rules.ts";
import { withMachinePhases } from "../layout/machine-changes.ts";
import { checkMachineZones } from "../layout/machine-checks.ts";
import { hasMachines } from "../layout/machines.ts";
import { canonicalPolicyText, checkPolicy, isSamePolicy } from "../layout/placement-policy.ts";
import { shapeOf } from "../layout/placement-shape.ts";
import { stayingMembers, UNCHANGED } from "../layout/staying.ts";
import { withStripes } from "../layout/stripes.ts";
import { assignmentsAfterRound } from "./target-assignments.ts";

export interface TargetLayout {
  /** New members, and existing ones whose region, zone, machine, weight or role changes. */
  readonly members?: readonly LayoutMember[];
  /** Members that are to leave. May also change an existing leaver's successor and `isLost`. */
  readonly leaves?: readonly Leaver[];
  /** Leavers that are to stay after all. */
  readonly stays?: readonly NodeId[];
  /** New definitions of existing policies, by name. A policy keeps its name. */
  readonly policies?: Readonly<Record<string, PlacementPolicy>>;
  /** Allows shards to end up with fewer copies than their replication factor. */
  readonly acceptsFewerCopies?: boolean;
  /** Lets shards that have lost too many owners continue with the survivors (lost-shards.ts). */
  readonly acceptsLoss?: boolean;
  /** Resumes a stopped rebalance. Set for an operator's orders. */
  readonly resumes?: boolean;
}

/** @param parentHash hex SHA-256 of the encoded `current`. */
export function withTargetLayout(
  current: LayoutDocument,
  targetLayout: TargetLayout,
  parentHash: string,
): MembersChange {
  const members = new Map<NodeId, LayoutMember>(current.members.map((one) => [one.id, one]));
  const before = current.change ?? UNCHANGED;
  const leaving = new Map<NodeId, Leaver>(before.leaving.map((leaver) => [leaver.id, leaver]));
  for (const member of targetLayout.members ?? []) {
    const fault = checkWeight(member.weight) ?? checkNotRemoved(current, member.id);
    if (fault !== null) return { status: "invalid", reason: fault };
    members.set(member.id, member);
  }
  for (const leaver of targetLayout.leaves ?? []) {
    if (!members.has(leaver.id)) {
      return { status: "invalid", reason: `Node ${leaver.id} is not a member of the cluster` };
    }
    leaving.set(leaver.id, leaver);
  }
  // If a successor is lost before it has taken over, the remaining nodes share the shards meant for it.
  for (const leaver of before.leaving) {
    const isGone = targetLayout.leaves?.some(({ id, isLost }) => isLost && id === leaver.successor);
    if (isGone !== true || leaving.get(leaver.id) !== leaver) continue;
    leaving.set(leaver.id, { ...leaver, successor: null });
  }
  for (const id of targetLayout.stays ?? []) leaving.delete(id);
  const unknown = Object.keys(targetLayout.policies ?? {}).find(
    (name) => !own(current.policies, name),
  );
  if (unknown !== undefined) {
    const known = Object.keys(current.policies).sort().join(" ");
    return {
      status: "invalid",
      reason: `There is no placement policy ${unknown}; there are: ${known}`,
    };
  }
  const byId = <T extends { readonly id: NodeId }>(a: T, b: T) => (a.id < b.id ? -1 : 1);
  const change: Rebalance = {
    ...before,
    moved: current.change === null ? current.version + 1 : before.moved,
    leaving: [...leaving.values()].sort(byId),
    isPaused: before.isPaused && targetLayout.resumes !== true,
  };
  const document: LayoutDocument = {
    ...current,
    version: current.version + 1,
    parent: parentHash,
    members: withStripes(current.members, { members: [...members.values()].sort(byId), change }),
    policies: { ...current.policies, ...targetLayout.policies },
    change,
  };
  if (isSameTargetLayout(current, document)) return { status: "unchanged" };
  const reason = checkTargetLayout(current, document, targetLayout.acceptsFewerCopies === true);
  if (reason !== null) return { status: "invalid", reason };
  return { status: "next", document: withMachinePhases(current, document) };
}

function checkNotRemoved({ removed }: LayoutDocument, id: NodeId): string | null {
  return removed.includes(id)
    ? `Node ${id} was removed and cannot come back: give it an empty data directory`
    : null;
}

function isSameTargetLayout(current: LayoutDocument, next: LayoutDocument): boolean {
  const text = ({ change }: LayoutDocument) =>
    JSON.stringify([(change ?? UNCHANGED).leaving, change?.isPaused === true]);
  return (
    areSameMembers(current.members, next.members) &&
    text(current) === text(next) &&
    changedPolicies(current, next).length === 0
  );
}

/** The names of the policies that `next` redefines. */
export function changedPolicies(current: LayoutDocument, next: LayoutDocument): readonly string[] {
  return Object.entries(next.policies)
    .filter(([name, policy]) => {
      const before = own(current.policies, name);
      return before !== undefined && !isSamePolicy(before, policy);
    })
    .map(([name]) => name);
}

/** Rejects a target that splits a machine, or in which a shard would have no owner or fewer than it can have now. */
function checkTargetLayout(
  current: LayoutDocument,
  next: LayoutDocument,
  acceptsFewerCopies: boolean,
): string | null {
  if (next.members.length > MEMBERS_MAX) {
    return `The cluster would have ${counted(next.members.length, "member")}: at most ${MEMBERS_MAX}`;
  }
  const split = checkMachineZones(next);
  if (split !== null) return split;
  const staying = stayingMembers(next);
  const isStaying = new Set(staying.filter(({ role }) => role === "storage").map(({ id }) => id));
  if (isStaying.size === 0) {
    return "No storage node would be left: keep one of the leaving nodes, or add a node first";
  }
  for (const { id, successor } of next.change?.leaving ?? []) {
    if (successor !== null && !isStaying.has(successor)) {
      return `Node ${successor} cannot replace ${id}: it is not a remaining storage node`;
    }
  }
  const changed = new Set(changedPolicies(current, next));
  for (const [name, policy] of Object.entries(next.policies)) {
    if (changed.has(name)) {
      const fault = checkNewCopies(next, name, policy, acceptsFewerCopies);
      if (fault !== null) return fault;
      continue;
    }
    const before = shapeOf(stayingMembers(current), policy).copies;
    const after = shapeOf(staying, policy).copies;
    if (after === 0) {
      return `No node would be left to hold the data of placement policy ${name} (${canonicalPolicyText(policy)}): add a node there first, or change its copies in the same plan`;
    }
    const isFewer = after < Math.min(before, replicationFactor(policy));
    if (isFewer && !acceptsFewerCopies && !onlyCancelsJoins(current, next, name, after)) {
      return `Placement policy ${name} wants ${counted(replicationFactor(policy), "copy", "copies")}, and only ${after} would be left${adviceOnCopies(staying)}`;
    }
  }
  return null;
}

/** Whether the new leavers never got a shard of the policy, and none of its shards has more than `copies` owners. */
function onlyCancelsJoins(
  current: LayoutDocument,
  next: LayoutDocument,
  policy: string,
  copies: number,
): boolean {
  const staying = new Set(stayingMembers(next).map(({ id }) => id));
  const going = stayingMembers(current).filter(({ id }) => !staying.has(id));
  const isSwitched = current.change?.round?.phase === "switched";
  const shards = [
    ...(own(current.assignments, policy) ?? []),
    ...(isSwitched ? (own(assignmentsAfterRound(current), policy) ?? []) : []),
  ];
  return (
    going.length > 0 &&
    shards.every(
      (owners) => owners.length <= copies && !going.some(({ id }) => owners.includes(id)),
    )
  );
}

/** Rejects a policy that is invalid, names a misspelt or empty region, or needs more machines than there are. */
function checkNewCopies(
  next: LayoutDocument,
  name: string,
  policy: PlacementPolicy,
  acceptsFewerCopies: boolean,
): string | null {
  const fault = checkPolicy(policy) ?? checkRegionsExist(next, policy);
  if (fault !== null || acceptsFewerCopies) return fault;
  const staying = stayingMembers(next);
  const wanted = replicationFactor(policy);
  const { copies } = shapeOf(staying, policy);
  if (copies === wanted) return null;
  return `Placement policy ${name} would want ${counted(wanted, "copy", "copies")} (${canonicalPolicyText(policy)}), and the nodes there can hold only ${copies}${adviceOnCopies(staying)}`;
}

/** Ends a message about too few copies. Another node on a machine that has one would not help. */
function adviceOnCopies(staying: readonly LayoutMember[]): string {
  return hasMachines({ members: staying })
    ? ", because each copy needs a machine of its own: add a machine first, or accept fewer copies"
    : ": add a node first, or accept fewer copies";
}
