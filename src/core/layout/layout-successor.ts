/** Legal transitions between layouts: no removed id returns, no shard moves unnoticed, and no fixed field changes. */

import { own } from "../base/own.ts";
import { checkRebalanceStep } from "./change-checks.ts";
import { clusterVersionIn } from "./cluster-version.ts";
import { checkDeletionChange } from "./deletions.ts";
import type { LayoutDocument, NamespaceEntry } from "./layout.ts";
import { checkOwnersLeft, validateLayout } from "./layout-checks.ts";
import { areSameMembers } from "./layout-rules.ts";
import { checkMachinePhases } from "./machine-changes.ts";
import { isSameKind } from "./namespace-kind.ts";
import { transactionsAreFixed } from "./namespace-transactions.ts";
import { isSamePolicy } from "./placement-policy.ts";

/**
 * Says why `next` may not follow `current`, or returns null. A document may change the ring or the namespaces, but not
 * both. Once there is data, only rebalance rounds move shards (change-checks.ts). Before the first rebalance, a
 * membership change moves them immediately, and the caller must have verified that the cluster is empty.
 *
 * @param currentHash hex SHA-256 of the encoded `current`.
 */
export function legalSuccessor(
  current: LayoutDocument,
  next: LayoutDocument,
  currentHash: string,
): string | null {
  if (next.clusterId !== current.clusterId) return "It belongs to another cluster";
  if (next.version !== current.version + 1) return `Its version is not ${current.version + 1}`;
  if (next.parent !== currentHash) return "Its parent is another document";
  if (next.generation !== current.generation)
    return "Its generation differs: only an operator's force may raise it";
  if (next.expect !== current.expect) return "The expected number of members is fixed";
  if (next.partitions !== current.partitions) return "The number of partitions is fixed";
  if (current.formed && !next.formed) return "A formed cluster stays formed";
  if (clusterVersionIn(next) < clusterVersionIn(current)) return "The cluster version falls";
  return validateLayout(next) ?? checkChange(current, next) ?? checkDeletionChange(current, next);
}

function checkChange(current: LayoutDocument, next: LayoutDocument): string | null {
  if (current.change !== null || next.change !== null) return checkRebalanced(current, next);
  if (hasSameMembers(current, next)) {
    return checkNothingMoves(current, next) ?? checkNamespaceChange(current, next);
  }
  if (!hasSameNamespaces(current, next) || !hasSamePolicies(current, next)) {
    return "Members and namespaces change in one document";
  }
  return checkMemberChange(current, next) ?? checkOwnersLeft(current, next);
}

/** The cluster is rebalancing or has done so before. Policies may then change like members do, and rounds follow. */
function checkRebalanced(current: LayoutDocument, next: LayoutDocument): string | null {
  const fault =
    checkRebalanceStep(current, next) ??
    checkMemberChange(current, next) ??
    checkMachinePhases(current, next);
  if (fault !== null || hasSameNamespaces(current, next)) return fault;
  const isAlone =
    hasSameMembers(current, next) &&
    isSameList(current.voters, next.voters, isSame) &&
    current.change?.moved === next.change?.moved;
  if (!isAlone) return "The ring and namespaces change in one document";
  return checkNamespaceChange(current, next);
}

function isSameList<T>(a: readonly T[], b: readonly T[], same: (x: T, y: T) => boolean): boolean {
  return a === b || (a.length === b.length && a.every((item, i) => same(item, b[i] as T)));
}

const isSame = <T>(a: T, b: T) => a === b;

function hasSameMembers(current: LayoutDocument, next: LayoutDocument): boolean {
  return areSameMembers(current.members, next.members);
}

function isSameNamespace(a: NamespaceEntry, b: NamespaceEntry): boolean {
  const hasSameRestores =
    a.restoring === b.restoring && a.restores === b.restores && a.origin === b.origin;
  return hasSameFixedFields(a, b) && a.transactions === b.transactions && hasSameRestores;
}

function hasSameFixedFields(a: NamespaceEntry, b: NamespaceEntry): boolean {
  return a.id === b.id && a.name === b.name && a.policy === b.policy && isSameKind(a, b);
}

function hasSamePolicy(a: LayoutDocument, b: LayoutDocument, name: string): boolean {
  const mine = own(a.policies, name);
  const other = own(b.policies, name);
  return mine !== undefined && other !== undefined && isSamePolicy(mine, other);
}

function hasSameNamespaces(current: LayoutDocument, next: LayoutDocument): boolean {
  const names = Object.keys(current.policies);
  return (
    next.nextNamespaceId === current.nextNamespaceId &&
    isSameList(current.namespaces, next.namespaces, isSameNamespace) &&
    names.length === Object.keys(next.policies).length &&
    names.every((name) => Object.hasOwn(next.policies, name))
  );
}

function hasSamePolicies(current: LayoutDocument, next: LayoutDocument): boolean {
  return Object.keys(current.policies).every((name) => hasSamePolicy(current, next, name));
}

/** Removed ids must never return, so the list must keep all old entries and gain every member that is gone. */
function checkMemberChange(current: LayoutDocument, next: LayoutDocument): string | null {
  const removed = new Set(next.removed);
  for (const id of current.removed) if (!removed.has(id)) return `Removed id ${id} is missing`;
  const members = new Set(next.members.map((member) => member.id));
  for (const { id } of current.members) {
    if (!members.has(id) && !removed.has(id))
      return `Member ${id} is gone but not listed as removed`;
  }
  return null;
}

function checkNothingMoves(current: LayoutDocument, next: LayoutDocument): string | null {
  if (next.formed !== current.formed) return "The cluster forms without a new member";
  if (!isSameList(current.removed, next.removed, isSame))
    return "Removed ids change without a membership change";
  if (!isSameList(current.voters, next.voters, isSame)) return "Voters change, but members do not";
  for (const [name, assignment] of Object.entries(current.assignments)) {
    const other = own(next.assignments, name);
    if (other === undefined) continue;
    if (!isSameList(assignment, other, (a, b) => isSameList(a, b, isSame))) {
      return `Shards of policy ${name} move without a membership change`;
    }
  }
  return null;
}

function checkNamespaceChange(current: LayoutDocument, next: LayoutDocument): string | null {
  if (next.nextNamespaceId < current.nextNamespaceId) return "The next namespace id decreases";
  const before = new Map(current.namespaces.map((entry) => [entry.id, entry]));
  for (const entry of next.namespaces) {
    const old = before.get(entry.id);
    if (old === undefined && entry.id < current.nextNamespaceId) {
      return `Namespace ${entry.name} reuses an old id`;
    }
    if (old !== undefined && !isSameKind(old, entry)) {
      return `The kind of namespace ${old.name} is fixed`;
    }
    if (old?.transactions === true && entry.transactions !== true) return transactionsAreFixed(old);
    if (old !== undefined && !hasSameFixedFields(old, entry)) {
      return `The name and the placement policy of namespace ${old.name} are fixed`;
    }
  }
  for (const name of Object.keys(current.policies)) {
    if (Object.hasOwn(next.policies, name) && !hasSamePolicy(current, next, name)) {
      return `Placement policy ${name} changes with namespaces, or without a rebalance`;
    }
  }
  return null;
}
