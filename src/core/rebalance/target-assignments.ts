import type { NodeId } from "../base/ids.ts";
import { own } from "../base/own.ts";
import { atOnce, cachedSteps, mapInSteps, type Steps } from "../base/steps.ts";
import type { Assignment, LayoutDocument } from "../layout/layout.ts";
import { type MachineKey, machineOf } from "../layout/machines.ts";
import { assignInSteps } from "../layout/placement.ts";
import { stayingMembers } from "../layout/staying.ts";

type Target = Readonly<Record<string, Assignment>>;

/** Cached, because every poll needs the target. Documents are immutable. */
export const targetInSteps: (document: LayoutDocument) => Steps<Target> =
  cachedSteps(computeTarget);

/**
 * Each policy's assignment in the target layout, chosen so that the rebalance moves as few shards as possible. While a
 * round is in progress, its next owners count as the current ones.
 */
export function targetAssignments(document: LayoutDocument): Target {
  return atOnce(targetInSteps(document));
}

function* computeTarget(document: LayoutDocument): Steps<Target> {
  const { policies, partitions } = document;
  const members = stayingMembers(document);
  const successors = new Map<NodeId, NodeId>();
  for (const { id, successor } of document.change?.leaving ?? []) {
    if (successor !== null) successors.set(id, successor);
  }
  const machines = new Map(members.map((member) => [member.id, machineOf(member)]));
  const target: Record<string, Assignment> = {};
  for (const [name, present] of Object.entries(assignmentsAfterRound(document))) {
    const policy = own(policies, name);
    if (policy === undefined) continue;
    const previous = yield* mapInSteps(present, (owners) =>
      inherited(owners, successors, machines),
    );
    const wanted = yield* assignInSteps({ previous, members, policy, partitions });
    // If all nodes of a policy's regions are leaving, its shards stay with their current owners.
    target[name] = wanted.map((owners, p) => (owners.length > 0 ? owners : (present[p] ?? [])));
  }
  return target;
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

/**
 * A successor replaces its leaver, unless its machine already has an owner that stays.
 *
 * @param machines the machine of each member that stays.
 */
function inherited(
  owners: readonly NodeId[],
  successors: ReadonlyMap<NodeId, NodeId>,
  machines: ReadonlyMap<NodeId, MachineKey>,
): readonly NodeId[] {
  if (successors.size === 0) return owners;
  return owners.map((owner) => {
    const successor = successors.get(owner);
    if (successor === undefined) return owner;
    const machine = machines.get(successor);
    return owners.some((other) => machines.get(other) === machine) ? owner : successor;
  });
}
