import type { NodeId } from "../base/ids.ts";
import { own } from "../base/own.ts";
import type { Assignment, LayoutDocument, PlacementPolicy } from "../layout/layout.ts";
import { assign } from "../layout/placement.ts";
import { stayingMembers } from "../layout/staying.ts";

type Target = Readonly<Record<string, Assignment>>;

/** The policies placed so far. Cached, because every poll needs the target. Documents are immutable. */
const TARGETS = new WeakMap<LayoutDocument, Record<string, Assignment>>();

/**
 * Each policy's assignment in the target layout, chosen so that the rebalance moves as few shards as possible. While a
 * round is in progress, its next owners count as the current ones.
 */
export function targetAssignments(document: LayoutDocument): Target {
  while (placeNextPolicy(document));
  return TARGETS.get(document) ?? {};
}

/** Computes one more policy of `targetAssignments`, so that a caller can yield in between. False if none was left. */
export function placeNextPolicy(document: LayoutDocument): boolean {
  const { assignments, policies, partitions } = document;
  const target = TARGETS.get(document) ?? {};
  TARGETS.set(document, target);
  const name = Object.keys(assignments).find((each) => own(policies, each) && !own(target, each));
  if (name === undefined) return false;
  const members = stayingMembers(document);
  const successors = new Map<NodeId, NodeId>();
  for (const { id, successor } of document.change?.leaving ?? []) {
    if (successor !== null) successors.set(id, successor);
  }
  const present = assignmentsAfterRound(document)[name] ?? [];
  const previous = present.map((owners) => inherited(owners, successors));
  const wanted = assign({
    previous,
    members,
    policy: policies[name] as PlacementPolicy,
    partitions,
  });
  // If all nodes of a policy's regions are leaving, its shards stay with their current owners.
  target[name] = wanted.map((owners, p) => (owners.length > 0 ? owners : (present[p] ?? [])));
  return true;
}

/** The owners once the current rebalance round has ended. */
export function assignmentsAfterRound({
  assignments,
  change,
}: Pick<LayoutDocument, "assignments" | "change">): Readonly<Record<string, Assignment>> {
  const round = change?.round ?? null;
  if (round === null) return assignments;
  const after: Record<string, Assignment> = { ...assignments };
  for (const [policy, shards] of Object.entries(round.next)) {
    const owners = [...(assignments[policy] ?? [])];
    for (const [partition, next] of shards) owners[partition] = next;
    after[policy] = owners;
  }
  return after;
}

/** A successor replaces its leaver, unless it already owns the shard. */
function inherited(
  owners: readonly NodeId[],
  successors: ReadonlyMap<NodeId, NodeId>,
): readonly NodeId[] {
  if (successors.size === 0) return owners;
  return owners.map((owner) => {
    const successor = successors.get(owner);
    return successor === undefined || owners.includes(successor) ? owner : successor;
  });
}
