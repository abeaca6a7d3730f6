/**
 * Derives the next layout document from the current one. Validation is written independently, in layout-checks.ts, so
 * that a mistake in this file is not repeated there.
 */

import { counted } from "../base/counted.ts";
import { type ClusterId, type NodeId, parseNamespaceId } from "../base/ids.ts";
import { parseNamespaceName } from "../base/key-rules.ts";
import { MEMBERS_MAX, NAMESPACES_MAX, POLICIES_MAX } from "../base/limits.ts";
import { own } from "../base/own.ts";
import {
  namespaceIdFor,
  type PartitionKeyRule,
  partitionKeyRuleOf,
} from "../base/partition-key.ts";
import type { Steps } from "../base/steps.ts";
import type {
  Assignment,
  LayoutDocument,
  LayoutMember,
  NamespaceEntry,
  PlacementPolicy,
  Rebalance,
} from "./layout.ts";
import { checkOwnersLeft, checkWeight } from "./layout-checks.ts";
import { checkMachineZones } from "./machine-checks.ts";
import { checkKind, isSameKind, kindIsFixed, type NamespaceKind } from "./namespace-kind.ts";
import { checkRule, isSameRule, ruleIsFixed } from "./namespace-partition-key.ts";
import { assign, assignInSteps } from "./placement.ts";
import {
  canonicalPolicyText,
  checkPolicy,
  isSamePolicy,
  POLICY_NAME_CHARACTERS_MAX,
} from "./placement-policy.ts";
import { stayingMembers } from "./staying.ts";
import { countTowardsExpect, withStripes } from "./stripes.ts";
import { chooseVoters } from "./voters.ts";

/** `nextNamespaceId` must fit 32 bits too. */
const NAMESPACE_ID_MAX = 0xffff_fffe;
const NO_ID_LEFT =
  "This cluster has used up its namespace ids, which are never reused: keep an existing namespace, or " +
  "restore a cluster backup into a new cluster";

export interface FirstLayoutInput {
  readonly clusterId: ClusterId;
  readonly member: LayoutMember;
  /** Storage members to wait for before accepting data (`--bootstrap-expect`). */
  readonly expect: number;
  /** Q. */
  readonly partitions: number;
  /** The policy named `default`. */
  readonly policy: PlacementPolicy;
}

/** Version 1 of a new cluster: one member, and the `default` policy and namespace. */
export function firstLayout(input: FirstLayoutInput): LayoutDocument {
  const { clusterId, member, expect, partitions, policy } = input;
  const members = withStripes([], { members: [member], change: null });
  // With one member, all partitions have the same owners.
  const [owners = []] = assign({ previous: null, members, policy, partitions: 1 });
  return {
    clusterId,
    version: 1,
    parent: "",
    generation: 0,
    expect,
    formed: isFormed(false, members, expect),
    partitions,
    members,
    voters: chooseVoters(members, []),
    removed: [],
    policies: { default: policy },
    namespaces: [{ id: parseNamespaceId(1), name: "default", policy: "default" }],
    nextNamespaceId: 2,
    assignments: { default: new Array(partitions).fill(owners) },
    change: null,
  };
}

export type MembersChange =
  | { readonly status: "next"; readonly document: LayoutDocument }
  /** Every joining node is already a member with the same attributes, and no leaving node is a member. */
  | { readonly status: "unchanged" }
  | { readonly status: "invalid"; readonly reason: string };

/**
 * Adds and removes members. A join by an existing member updates its region, zone, weight or role. A removed member can
 * never rejoin. Shards move immediately, so the cluster must be empty; otherwise use core/rebalance.
 *
 * @param parentHash hex SHA-256 of the encoded `current`.
 */
export function* withMembersInSteps(
  current: LayoutDocument,
  joins: readonly LayoutMember[],
  leaves: readonly NodeId[],
  parentHash: string,
): Steps<MembersChange> {
  const members = new Map<NodeId, LayoutMember>(
    current.members.map((member) => [member.id, member]),
  );
  const removed = new Set(current.removed);
  for (const join of joins) {
    const fault = checkWeight(join.weight);
    if (fault !== null) return { status: "invalid", reason: fault };
    if (removed.has(join.id)) {
      return {
        status: "invalid",
        reason: `Node ${join.id} was removed and cannot come back: give it an empty data directory`,
      };
    }
    members.set(join.id, join);
  }
  for (const leave of leaves) {
    if (members.delete(leave)) removed.add(leave);
  }
  if (members.size > MEMBERS_MAX) {
    return {
      status: "invalid",
      reason: `The cluster would have ${counted(members.size, "member")}: at most ${MEMBERS_MAX}`,
    };
  }
  const sorted = withStripes(current.members, {
    members: [...members.values()].sort((a, b) => (a.id < b.id ? -1 : 1)),
    change: current.change,
  });
  if (areSameMembers(current.members, sorted)) return { status: "unchanged" };
  if (!sorted.some((member) => member.role === "storage")) {
    return { status: "invalid", reason: "The cluster would have no storage member left" };
  }
  const split = checkMachineZones({ members: sorted, change: current.change });
  if (split !== null) return { status: "invalid", reason: split };
  const document = yield* replaceMembers(current, sorted, [...removed].sort(), parentHash);
  const reason = checkOwnersLeft(current, document);
  return reason === null ? { status: "next", document } : { status: "invalid", reason };
}

/** Reassigns shards immediately. A shard whose policy names regions may end up without an owner. */
export function* replaceMembers(
  current: LayoutDocument,
  members: readonly LayoutMember[],
  removed: readonly NodeId[],
  parentHash: string,
): Steps<LayoutDocument> {
  const { partitions, policies } = current;
  const assignments: Record<string, Assignment> = {};
  for (const [name, policy] of Object.entries(policies)) {
    const previous = own(current.assignments, name) ?? null;
    assignments[name] = yield* assignInSteps({ previous, members, policy, partitions });
  }
  return {
    ...current,
    version: current.version + 1,
    parent: parentHash,
    formed: isFormed(current.formed, members, current.expect),
    members,
    voters: chooseVoters(members, current.voters),
    removed,
    assignments,
  };
}

export type NamespaceCreation =
  | { readonly status: "next"; readonly document: LayoutDocument }
  | { readonly status: "exists" }
  | {
      readonly status: "conflict" | "other-kind" | "other-rule" | "invalid";
      readonly reason: string;
    };

/**
 * Adds a namespace, with a policy given by name or by value. An equal existing policy is reused. A new policy gets a
 * descriptive name such as `n=2` or `ap=1,eu=2`. No shard moves.
 *
 * @param parentHash hex SHA-256 of the encoded `current`.
 */
export function* withNamespaceInSteps(
  current: LayoutDocument,
  name: string,
  policy: { readonly name: string } | PlacementPolicy,
  parentHash: string,
  kind: NamespaceKind = {},
  rule: PartitionKeyRule | null = null,
  restoring: string | null = null,
): Steps<NamespaceCreation> {
  const parsed = parseNamespaceName(name);
  if (!parsed.ok) return { status: "invalid", reason: parsed.reason };
  const fault = checkKind(kind) ?? (rule === null ? null : checkRule(rule));
  if (fault !== null) return { status: "invalid", reason: fault };
  const named = "name" in policy ? findNamed(current, policy.name) : findOrName(current, policy);
  if ("reason" in named) return { status: "invalid", reason: named.reason };
  const existing = current.namespaces.find((entry) => entry.name === name);
  if (existing !== undefined) {
    if (!isSameKind(existing, kind)) return { status: "other-kind", reason: kindIsFixed(existing) };
    if (!isSameRule(partitionKeyRuleOf(existing.id), rule)) {
      return { status: "other-rule", reason: ruleIsFixed(existing) };
    }
    if (existing.policy === named.name) return { status: "exists" };
    return {
      status: "conflict",
      reason: `Namespace ${name} already exists with placement policy ${existing.policy}`,
    };
  }
  if (current.namespaces.length >= NAMESPACES_MAX) {
    return { status: "invalid", reason: `The limit of ${NAMESPACES_MAX} namespaces is reached` };
  }
  const id = namespaceIdFor(current.nextNamespaceId, rule);
  if (id > NAMESPACE_ID_MAX) return { status: "invalid", reason: NO_ID_LEFT };
  const entry: NamespaceEntry = {
    id: parseNamespaceId(id),
    name,
    policy: named.name,
    ...kind,
    ...(restoring !== null && { restoring }),
  };
  return {
    status: "next",
    document: yield* addNamespace(current, entry, named.policy, parentHash),
  };
}

function* addNamespace(
  current: LayoutDocument,
  entry: NamespaceEntry,
  policy: PlacementPolicy,
  parentHash: string,
): Steps<LayoutDocument> {
  const { partitions } = current;
  const members = stayingMembers(current);
  const isNew = !Object.hasOwn(current.policies, entry.policy);
  return {
    ...current,
    version: current.version + 1,
    parent: parentHash,
    namespaces: [...current.namespaces, entry],
    nextNamespaceId: entry.id + 1,
    policies: isNew ? { ...current.policies, [entry.policy]: policy } : current.policies,
    assignments: isNew
      ? {
          ...current.assignments,
          [entry.policy]: yield* assignInSteps({ previous: null, members, policy, partitions }),
        }
      : current.assignments,
  };
}

type Named =
  { readonly name: string; readonly policy: PlacementPolicy } | { readonly reason: string };

function findNamed(current: LayoutDocument, name: string): Named {
  const policy = own(current.policies, name);
  if (policy !== undefined) return { name, policy };
  const known = Object.keys(current.policies).sort().join(" ");
  return { reason: `There is no placement policy of that name; there are: ${known}` };
}

function findOrName(current: LayoutDocument, policy: PlacementPolicy): Named {
  const fault = checkPolicy(policy) ?? checkRegionsExist(current, policy);
  if (fault !== null) return { reason: fault };
  const names = Object.keys(current.policies).sort();
  for (const name of ["default", ...names]) {
    const known = current.policies[name];
    if (known !== undefined && isSamePolicy(known, policy)) return { name, policy: known };
  }
  if (names.length >= POLICIES_MAX) {
    return { reason: `The limit of ${POLICIES_MAX} placement policies is reached: reuse one` };
  }
  const text = canonicalPolicyText(policy);
  // Namespace ids are never reused, so the generated name is unique.
  const isTaken = text.length > POLICY_NAME_CHARACTERS_MAX || names.includes(text);
  return { name: isTaken ? `policy-${current.nextNamespaceId}` : text, policy };
}

/** Catches a misspelt region, whose namespace no node would store. A new region's first node must join beforehand. */
export function checkRegionsExist(
  current: Pick<LayoutDocument, "members" | "change">,
  policy: PlacementPolicy,
): string | null {
  if ("n" in policy) return null;
  const regions = new Set<string>();
  for (const { role, region } of stayingMembers(current)) {
    if (role === "storage") regions.add(region);
  }
  for (const region of Object.keys(policy.regions)) {
    if (!regions.has(region)) {
      return `No storage member is in region ${region}; there are: ${[...regions].sort().join(" ")}`;
    }
  }
  return null;
}

export type NamespaceRemoval =
  | { readonly status: "next"; readonly document: LayoutDocument }
  | { readonly status: "not-found" | "is-default" };

/**
 * Removes a namespace permanently. Its id is never reused, so a new namespace of the same name starts empty. A policy
 * that becomes unused is removed too, or sixteen experiments would exhaust the policy limit. A layout that records a
 * cluster version also records the deletion, which ends the namespace's grants.
 *
 * @param parentHash hex SHA-256 of the encoded `current`.
 */
export function withoutNamespace(
  current: LayoutDocument,
  name: string,
  parentHash: string,
): NamespaceRemoval {
  if (name === "default") return { status: "is-default" };
  const gone = current.namespaces.find((entry) => entry.name === name);
  if (gone === undefined) return { status: "not-found" };
  const namespaces = current.namespaces.filter((entry) => entry !== gone);
  const policies = { ...current.policies };
  const assignments = { ...current.assignments };
  let { change } = current;
  if (gone.policy !== "default" && !namespaces.some((entry) => entry.policy === gone.policy)) {
    delete policies[gone.policy];
    delete assignments[gone.policy];
    change = withoutPolicy(change, gone.policy);
  }
  return {
    status: "next",
    document: {
      ...current,
      version: current.version + 1,
      parent: parentHash,
      namespaces,
      policies,
      assignments,
      change,
      ...(current.clusterVersion !== undefined && {
        deletions: [...(current.deletions ?? []), { id: gone.id, name }],
      }),
    },
  };
}

/** Drops the shards of a removed policy from the rebalance round. */
function withoutPolicy(change: Rebalance | null, policy: string): Rebalance | null {
  if (change === null || change.round === null || !Object.hasOwn(change.round.next, policy)) {
    return change;
  }
  const next = { ...change.round.next };
  delete next[policy];
  return { ...change, round: { ...change.round, next } };
}

function isFormed(before: boolean, members: readonly LayoutMember[], expect: number): boolean {
  return before || countTowardsExpect(members) >= expect;
}

/** REQUIRES: both are sorted by id. */
export function areSameMembers(a: readonly LayoutMember[], b: readonly LayoutMember[]): boolean {
  return a.length === b.length && a.every((one, at) => isSameMember(one, b[at] as LayoutMember));
}

function isSameMember(a: LayoutMember, b: LayoutMember): boolean {
  return (
    a.id === b.id &&
    a.region === b.region &&
    a.zone === b.zone &&
    a.machine === b.machine &&
    a.stripe === b.stripe &&
    a.cores === b.cores &&
    a.weight === b.weight &&
    a.role === b.role
  );
}
