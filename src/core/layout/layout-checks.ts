/**
 * Invariants of every layout document. Voters check them before accepting a document, and all nodes before adopting
 * one, so an invalid document from a faulty program does not spread.
 */

import { counted } from "../base/counted.ts";
import { parseNamespaceName } from "../base/key-rules.ts";
import {
  MEMBERS_MAX,
  NAMESPACES_MAX,
  PARTITIONS_MAX,
  PARTITIONS_MIN,
  POLICIES_MAX,
  VOTERS_MAX,
} from "../base/limits.ts";
import { own } from "../base/own.ts";
import { checkRebalance } from "./change-checks.ts";
import { checkDeletions } from "./deletions.ts";
import type { Assignment, LayoutDocument } from "./layout.ts";
import { checkMachineZones, distinctMachinesTest } from "./machine-checks.ts";
import { checkKind } from "./namespace-kind.ts";
import { Board } from "./placement-board.ts";
import { machineIndexes } from "./placement-machines.ts";
import { checkPolicy, POLICY_NAME_CHARACTERS_MAX } from "./placement-policy.ts";
import { shapeOf } from "./placement-shape.ts";
import { countTowardsExpect } from "./stripes.ts";

/** Weights are relative, so any unit will do. Within this range, rounding errors in their sums are negligible. */
export const WEIGHT_MIN = 0.001;
export const WEIGHT_MAX = 1_000_000;

const POLICY_NAME = /^[a-z0-9][a-z0-9=,_-]*$/;
const HASH = /^[0-9a-f]{64}$/;

/** Returns an error message, or null for a valid weight. */
export function checkWeight(weight: number): string | null {
  // Written so that NaN fails.
  if (weight >= WEIGHT_MIN && weight <= WEIGHT_MAX) return null;
  return `A member's weight must be from ${WEIGHT_MIN} to ${WEIGHT_MAX}, not ${weight}`;
}

/** Describes the first invariant that the document violates, or returns null. */
export function validateLayout(document: LayoutDocument): string | null {
  return (
    checkHead(document) ??
    checkMembers(document) ??
    checkMachineZones(document) ??
    checkVoters(document) ??
    checkPolicies(document) ??
    checkNamespaces(document) ??
    checkDeletions(document) ??
    checkAssignments(document) ??
    (document.change === null ? null : checkRebalance(document, document.change))
  );
}

function checkHead(document: LayoutDocument): string | null {
  const { version, parent, generation, expect, partitions } = document;
  if (!Number.isSafeInteger(version) || version < 1)
    return `The version must be 1 or more, not ${version}`;
  if (version === 1 ? parent !== "" : !HASH.test(parent)) {
    return "The parent must be a hex SHA-256, or empty for version 1";
  }
  if (!Number.isSafeInteger(generation) || generation < 0) return "The generation must be >= 0";
  if (!Number.isInteger(expect) || expect < 1 || expect > MEMBERS_MAX) {
    return `The cluster expects 1 to ${MEMBERS_MAX} storage members, not ${expect}`;
  }
  const isPower = Number.isInteger(partitions) && (partitions & (partitions - 1)) === 0;
  if (!isPower || partitions < PARTITIONS_MIN || partitions > PARTITIONS_MAX) {
    return `Partitions must be a power of two from ${PARTITIONS_MIN} to ${PARTITIONS_MAX}, not ${partitions}`;
  }
  return null;
}

function isAscending<T>(list: readonly T[], rank: (item: T) => string | number): boolean {
  return list.every((item, i) => i === 0 || rank(list[i - 1] as T) < rank(item));
}

function storageCount(document: LayoutDocument): number {
  return document.members.filter((member) => member.role === "storage").length;
}

function checkMembers(document: LayoutDocument): string | null {
  const { members, removed, formed, expect } = document;
  if (members.length > MEMBERS_MAX)
    return `There are ${counted(members.length, "member")}: at most ${MEMBERS_MAX}`;
  if (!isAscending(members, (member) => member.id)) return "Members must be sorted and unique";
  if (!isAscending(removed, (id) => id)) return "Removed ids must be sorted and unique";
  const gone = new Set(removed);
  for (const member of members) {
    const fault = checkWeight(member.weight);
    if (fault !== null) return fault;
    if (gone.has(member.id)) return `Member ${member.id} was removed and cannot rejoin`;
  }
  if (storageCount(document) === 0) return "There is no storage member";
  if (!formed && countTowardsExpect(members) >= expect)
    return "All expected members have joined, but the cluster is not formed";
  return null;
}

function checkVoters(document: LayoutDocument): string | null {
  const { voters, members } = document;
  if (voters.length % 2 === 0 || voters.length > VOTERS_MAX) {
    return `The number of voters must be odd and at most ${VOTERS_MAX}, not ${voters.length}`;
  }
  if (!isAscending(voters, (id) => id)) return "Voters must be sorted and unique";
  const storage = new Set(members.filter((member) => member.role === "storage").map((m) => m.id));
  for (const voter of voters) {
    if (!storage.has(voter)) return `Voter ${voter} is not a storage member`;
  }
  // During a rebalance the voters may lag behind the labels: see change-checks.ts.
  if (document.change !== null || distinctMachinesTest(members)(voters)) return null;
  return "Two voters are on one machine";
}

function checkPolicies(document: LayoutDocument): string | null {
  const entries = Object.entries(document.policies);
  if (entries.length > POLICIES_MAX)
    return `There are ${counted(entries.length, "policy", "policies")}: at most ${POLICIES_MAX}`;
  if (!Object.hasOwn(document.policies, "default")) return "The default policy is missing";
  for (const [name, policy] of entries) {
    if (!POLICY_NAME.test(name) || name.length > POLICY_NAME_CHARACTERS_MAX) {
      return `A policy's name must be up to ${POLICY_NAME_CHARACTERS_MAX} characters of a-z, 0-9, = , _ and -`;
    }
    const fault = checkPolicy(policy);
    if (fault !== null) return fault;
  }
  return null;
}

function checkNamespaces(document: LayoutDocument): string | null {
  const { namespaces, nextNamespaceId, policies } = document;
  if (namespaces.length > NAMESPACES_MAX) {
    return `There are ${counted(namespaces.length, "namespace")}: at most ${NAMESPACES_MAX}`;
  }
  const [first] = namespaces;
  if (first === undefined || first.id !== 1 || first.name !== "default") {
    return "The first namespace must be default, with id 1";
  }
  if (!isAscending(namespaces, (entry) => entry.id))
    return "Namespaces must be sorted by id and unique";
  const names = new Set<string>();
  for (const entry of namespaces) {
    if (!parseNamespaceName(entry.name).ok) return `Namespace ${entry.id} has a malformed name`;
    if (names.has(entry.name)) return `Two namespaces are called ${entry.name}`;
    names.add(entry.name);
    if (!Object.hasOwn(policies, entry.policy)) {
      return `Namespace ${entry.name} has an unknown placement policy`;
    }
    if (entry.id >= nextNamespaceId) return `Namespace ${entry.name} has an unallocated id`;
    const fault = checkKind(entry);
    if (fault !== null) return `Namespace ${entry.name}: ${fault}`;
  }
  return Number.isSafeInteger(nextNamespaceId) ? null : "The next namespace id must be an integer";
}

function checkAssignments(document: LayoutDocument): string | null {
  const names = Object.keys(document.policies);
  if (Object.keys(document.assignments).length !== names.length) {
    return "Each policy must have exactly one assignment";
  }
  for (const name of names) {
    const assignment = own(document.assignments, name);
    if (assignment === undefined) return `Policy ${name} has no assignment`;
    // During a rebalance the assignment may lag behind the policy: see change-checks.ts.
    if (document.change !== null) continue;
    const fault = checkAssignment(document, name, assignment);
    if (fault !== null) return fault;
  }
  return null;
}

/** Each partition needs as many machines as the policy requires and can get, in the right regions and zones. */
function checkAssignment(
  document: LayoutDocument,
  name: string,
  assignment: Assignment,
): string | null {
  const policy = own(document.policies, name);
  if (policy === undefined) return `There is no policy ${name}`;
  if (assignment.length !== document.partitions) {
    return `The assignment of ${name} has ${counted(assignment.length, "partition")}, not ${document.partitions}`;
  }
  const shape = shapeOf(document.members, policy);
  const board = new Board(shape, document.partitions);
  const index = machineIndexes(shape.machines);
  for (const [partition, owners] of assignment.entries()) {
    for (const owner of owners) {
      const node = index.get(owner);
      if (node === undefined)
        return `Owner ${owner} of partition ${partition} is not a storage member`;
      if (board.owns(partition, node))
        return `Partition ${partition} of ${name} has a duplicate owner, or two on one machine`;
      if (!board.fits(partition, node))
        return `The owners of partition ${partition} violate policy ${name}`;
      board.place(partition, node);
    }
    if (!board.isFull(partition)) return `Partition ${partition} of ${name} has too few owners`;
  }
  return null;
}

/** If a policy places copies in one region only, removing that region's last node would leave no owner. */
export function checkOwnersLeft(current: LayoutDocument, next: LayoutDocument): string | null {
  for (const [name, assignment] of Object.entries(current.assignments)) {
    const other = own(next.assignments, name) ?? [];
    const bare = assignment.findIndex(
      (owners, partition) => owners.length > 0 && other[partition]?.length === 0,
    );
    if (bare >= 0) return `Partition ${bare} of ${name} would have no owner left`;
  }
  return null;
}
