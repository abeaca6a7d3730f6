/**
 * The machines among which placement chooses. The ring, the shape, the shares and the chains treat each as one node,
 * which is why no machine gets two copies of a partition. placement-stripes.ts then picks a member on each.
 */
import type { NodeId } from "../base/ids.ts";
import type { LayoutMember } from "./layout.ts";
import { membersByMachine } from "./machines.ts";
import { storageMembers } from "./ring.ts";

/**
 * A machine has the total weight of its storage members. It has the id of the first, and so that member's virtual
 * nodes: a label alone does not change a node's place on the ring.
 */
export interface StorageMachine extends LayoutMember {
  /** Sorted by id, and not empty. */
  readonly members: readonly LayoutMember[];
}

/** Sorted by id. REQUIRES: each machine lies in one zone (checkMachineZones). */
export function storageMachines(members: readonly LayoutMember[]): readonly StorageMachine[] {
  return Array.from(membersByMachine(storageMembers(members)).values(), (onMachine) => {
    let weight = 0;
    for (const member of onMachine) weight += member.weight;
    return { ...(onMachine[0] as LayoutMember), weight, members: onMachine };
  });
}

/** For each storage member, the index of its machine. */
export function machineIndexes(machines: readonly StorageMachine[]): ReadonlyMap<NodeId, number> {
  const indexes = new Map<NodeId, number>();
  for (const [index, { members }] of machines.entries()) {
    for (const { id } of members) indexes.set(id, index);
  }
  return indexes;
}
