/**
 * Invariants of a layout document during a rebalance. The current layout lags behind the target layout, so owners need
 * not satisfy the policy, and owners or voters may share a machine. But every owner must be a storage member, and every
 * shard must have an owner.
 */

import { counted } from "../base/counted.ts";
import type { NodeId, PartitionId } from "../base/ids.ts";
import { COPIES_MAX } from "../base/limits.ts";
import { own } from "../base/own.ts";
import { blockOf } from "./consistency.ts";
import type { LayoutDocument, LayoutMember, Rebalance, RebalanceRound } from "./layout.ts";
import { replicationFactor } from "./layout.ts";
import { distinctMachinesTest } from "./machine-checks.ts";
import { shapeOf } from "./placement-shape.ts";
import { isSameSet } from "./shard-owners.ts";
import { stayingMembers, UNCHANGED } from "./staying.ts";

/** Describes the first invariant that the rebalance violates, or returns null. */
export function checkRebalance(document: LayoutDocument, change: Rebalance): string | null {
  const { moved, round } = change;
  if (!Number.isSafeInteger(moved) || moved < 1 || moved > document.version) {
    return `The last rebalance step must have a version from 1 to ${document.version}, not ${moved}`;
  }
  return (
    checkLeaving(document, change) ??
    checkOwners(document) ??
    (round === null ? null : checkRound(document, round, moved))
  );
}

function storageIds({ members }: LayoutDocument): ReadonlySet<NodeId> {
  return new Set(members.filter(({ role }) => role === "storage").map(({ id }) => id));
}

function checkLeaving(document: LayoutDocument, { leaving }: Rebalance): string | null {
  const members = new Map<NodeId, LayoutMember>(document.members.map((one) => [one.id, one]));
  const gone = new Set(leaving.map(({ id }) => id));
  const successors = new Set<NodeId>();
  for (const [i, { id, successor }] of leaving.entries()) {
    if (i > 0 && (leaving[i - 1]?.id ?? "") >= id) return "Leavers must be sorted by id and unique";
    if (!members.has(id)) return `Leaver ${id} is not a member`;
    if (successor === null) continue;
    if (members.get(successor)?.role !== "storage" || gone.has(successor)) {
      return `The successor of ${id} is not a remaining storage member`;
    }
    if (successors.has(successor)) return `Node ${successor} is the successor of two leavers`;
    successors.add(successor);
  }
  const stays = document.members.some(({ id, role }) => role === "storage" && !gone.has(id));
  return stays ? null : "No storage member remains";
}

function checkOwners(document: LayoutDocument): string | null {
  const storage = storageIds(document);
  for (const [name, assignment] of Object.entries(document.assignments)) {
    if (assignment.length !== document.partitions) {
      return `The assignment of ${name} has ${counted(assignment.length, "partition")}, not ${document.partitions}`;
    }
    for (const [partition, owners] of assignment.entries()) {
      const fault = checkSet(storage, owners);
      if (fault !== null) return `Partition ${partition} of ${name}: ${fault}`;
    }
  }
  return null;
}

function checkSet(storage: ReadonlySet<NodeId>, owners: readonly NodeId[]): string | null {
  if (owners.length === 0) return "it has no owner";
  if (owners.length > COPIES_MAX)
    return `it has ${counted(owners.length, "owner")}: at most ${COPIES_MAX}`;
  if (owners.some((owner, at) => owners.indexOf(owner) < at)) return "it has a duplicate owner";
  const stranger = owners.find((owner) => !storage.has(owner));
  return stranger === undefined ? null : `owner ${stranger} is not a storage member`;
}

function checkRound(document: LayoutDocument, round: RebalanceRound, moved: number): string | null {
  if (round.phase === "copying" ? round.id !== moved : round.id >= moved) {
    return "The id of a rebalance round must be the version that began it";
  }
  const storage = storageIds(document);
  for (const [policy, shards] of Object.entries(round.next)) {
    const present = own(document.assignments, policy);
    if (present === undefined) return `The round moves shards of unknown policy ${policy}`;
    let before = -1;
    for (const [partition, owners] of shards) {
      if (partition <= before || present[partition] === undefined) {
        return `The round names unknown or unsorted partitions of ${policy}`;
      }
      before = partition;
      const fault = checkSet(storage, owners);
      if (fault !== null) return `Partition ${partition} of ${policy}, in the round: ${fault}`;
    }
  }
  return null;
}

/**
 * Says why the rebalance state of `next` may not follow that of `current`, or returns null. Ownership changes only by
 * the steps of a rebalance round: copying, switched, ended. A round may be aborted while copying. As an exception, a
 * shard that has permanently lost too many owners may continue with the survivors.
 */
export function checkRebalanceStep(current: LayoutDocument, next: LayoutDocument): string | null {
  const { change } = next;
  if (change === null) return "The rebalance state is missing";
  const before = current.change ?? UNCHANGED;
  const hasMoved = change.moved === next.version;
  const lost = new Set(
    hasMoved ? change.leaving.filter(({ isLost }) => isLost).map(({ id }) => id) : [],
  );
  const isStep = !isSameRound(next, before.round, change.round, lost);
  const mustMove = isStep || current.change === null;
  if (!hasMoved && (mustMove || change.moved !== before.moved)) {
    return mustMove ? "A round's step must record its version" : "A step is recorded but not taken";
  }
  return (
    (isStep ? checkRoundStep(next, before.round, change.round) : null) ??
    checkNewVoters(current, next) ??
    checkGone(current, next, before) ??
    checkCurrentLayout(current, next, before.round, change.round, lost)
  );
}

/** A policy that was removed with its last namespace takes its shards out of the round. */
function isSameRound(
  { policies }: LayoutDocument,
  a: RebalanceRound | null,
  b: RebalanceRound | null,
  lost: Lost,
): boolean {
  if (a === null || b === null) return a === b;
  if (a.id !== b.id || a.phase !== b.phase) return false;
  return isSameNext(policies, a, b, lost);
}

type Lost = ReadonlySet<NodeId>;
const NONE_LOST: Lost = new Set();

/** Whether the owners are unchanged. If too many are lost, accepts the survivors, or any nodes if there are none. */
function areOwnersStill(owners: readonly NodeId[], others: readonly NodeId[], lost: Lost): boolean {
  if (isSameSet(owners, others)) return true;
  const left = owners.filter((owner) => !lost.has(owner));
  if (left.length >= blockOf(owners.length)) return false;
  return left.length === 0 ? others.length > 0 : isSameSet(left, others);
}

function isSameNext(
  policies: LayoutDocument["policies"],
  a: RebalanceRound,
  b: RebalanceRound,
  lost: Lost,
): boolean {
  const names = Object.keys(a.next).filter((name) => Object.hasOwn(policies, name));
  if (names.length !== Object.keys(b.next).length) return false;
  return names.every((name) => {
    const mine = a.next[name] as ReadonlyMap<PartitionId, readonly NodeId[]>;
    const other = own(b.next, name);
    if (other === undefined || other.size !== mine.size) return false;
    return [...mine].every(([partition, owners]) => {
      const others = other.get(partition);
      return others !== undefined && areOwnersStill(owners, others, lost);
    });
  });
}

function checkRoundStep(
  next: LayoutDocument,
  from: RebalanceRound | null,
  to: RebalanceRound | null,
): string | null {
  if (from === null) {
    if (to?.phase !== "copying") return "A rebalance round must begin with copying";
    return checkCopies(next, to);
  }
  if (to === null) return null;
  const isSwitch = from.phase === "copying" && to.phase === "switched" && from.id === to.id;
  return isSwitch && isSameNext(next.policies, from, to, NONE_LOST)
    ? null
    : "The rebalance round does not follow from the previous one";
}

/**
 * A round must move a shard to distinct machines. It must not reduce the owner count, unless there are too few machines
 * or the policy requires fewer.
 */
function checkCopies(document: LayoutDocument, round: RebalanceRound): string | null {
  const staying = stayingMembers(document);
  const areDistinct = distinctMachinesTest(document.members);
  for (const [name, shards] of Object.entries(round.next)) {
    const policy = own(document.policies, name);
    if (policy === undefined) return `There is no policy ${name}`;
    const possible = Math.min(replicationFactor(policy), shapeOf(staying, policy).copies);
    for (const [partition, owners] of shards) {
      const present = document.assignments[name]?.[partition]?.length ?? 0;
      if (owners.length < Math.min(present, possible)) {
        return `Partition ${partition} of ${name} would have fewer copies than possible`;
      }
      if (!areDistinct(owners)) {
        return `Partition ${partition} of ${name} would have two copies on one machine`;
      }
    }
  }
  return null;
}

/** Voters that a change of labels has put on one machine may stay until they are replaced. */
function checkNewVoters(
  current: LayoutDocument,
  { voters, members }: LayoutDocument,
): string | null {
  if (isSameSet(current.voters, voters) || distinctMachinesTest(members)(voters)) return null;
  return "Two of the new voters are on one machine";
}

function checkGone(
  current: LayoutDocument,
  next: LayoutDocument,
  before: Rebalance,
): string | null {
  const members = new Set(next.members.map(({ id }) => id));
  const leaving = new Set(before.leaving.map(({ id }) => id));
  const gone = current.members.find(({ id }) => !members.has(id) && !leaving.has(id));
  return gone === undefined ? null : `Member ${gone.id} was removed but was not leaving`;
}

/** Owners must be unchanged, except that the end of a switched round installs its next owners. */
function checkCurrentLayout(
  current: LayoutDocument,
  next: LayoutDocument,
  from: RebalanceRound | null,
  to: RebalanceRound | null,
  lost: Lost,
): string | null {
  const hasEnded = from?.phase === "switched" && to === null;
  for (const [name, assignment] of Object.entries(current.assignments)) {
    const other = own(next.assignments, name);
    if (other === undefined) continue;
    const moved = hasEnded ? own(from.next, name) : undefined;
    const isRight = assignment.every((owners, partition) => {
      const expected = moved?.get(partition as PartitionId) ?? owners;
      return areOwnersStill(expected, other[partition] ?? [], lost);
    });
    if (!isRight) return `Shards of policy ${name} move without a rebalance round`;
  }
  return null;
}
