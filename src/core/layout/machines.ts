/**
 * A machine is the unit of failure: its members may crash together and lose their disks together. So whatever counts
 * nodes in order to survive a failure counts machines. A member without a label is a machine of its own.
 */
import type { MachineId, NodeId } from "../base/ids.ts";
import type { LayoutDocument, LayoutMember, OnMachine } from "./layout.ts";

/** Equal for two members exactly if they are on one machine. Only for comparing: show people the label or the node. */
export type MachineKey = NodeId | `machine ${MachineId}`;

/** A label is prefixed, because it could be spelt like a node id. */
export function machineOf({ id, machine }: OnMachine): MachineKey {
  return machine === undefined ? id : `machine ${machine}`;
}

/** Whether any member has a label. */
export function hasMachines({ members }: Pick<LayoutDocument, "members">): boolean {
  return members.some(({ machine }) => machine !== undefined);
}

/**
 * Whether the layout has labels, or has yet to catch up with their removal.
 */
export function usesMachines(document: LayoutDocument): boolean {
  const { relabelling, regrouping } = document;
  return hasMachines(document) || relabelling !== undefined || regrouping !== undefined;
}

export function withoutLabel({ id, region, zone, weight, role }: LayoutMember): LayoutMember {
  return { id, region, zone, weight, role };
}

/**
 * Whether the same members share machines in the same way, whatever the labels are. REQUIRES: both are sorted by id.
 */
export function isSameGrouping(a: readonly OnMachine[], b: readonly OnMachine[]): boolean {
  const text = (members: readonly OnMachine[]): string =>
    [...membersByMachine(members).values()]
      .map((onMachine) => onMachine.map(({ id }) => id).join())
      .join(" ");
  return text(a) === text(b);
}

/** The machines are in the order of their first members, and each machine's members keep their order. */
export function membersByMachine<Member extends OnMachine>(
  members: readonly Member[],
): ReadonlyMap<MachineKey, readonly Member[]> {
  const machines = new Map<MachineKey, Member[]>();
  for (const member of members) {
    const key = machineOf(member);
    const onMachine = machines.get(key);
    if (onMachine === undefined) machines.set(key, [member]);
    else onMachine.push(member);
  }
  return machines;
}

/**
 * Whether the counted members are a majority of the machines, where a machine counts only through a majority of its own
 * members. Two such majorities share a machine, and within it a member. Without labels it is a majority of the members.
 */
export function isMajorityOfMembers(
  members: readonly OnMachine[],
  isCounted: (node: NodeId) => boolean,
): boolean {
  const machines = [...membersByMachine(members).values()];
  return holdsForMost(machines, (onMachine) => holdsForMost(onMachine, ({ id }) => isCounted(id)));
}

function holdsForMost<Item>(items: readonly Item[], holds: (item: Item) => boolean): boolean {
  return 2 * items.filter(holds).length > items.length;
}

/**
 * Whether the copies that acknowledged a write lie on distinct machines, for every write that its owners do not have
 * yet. After a change of labels, an earlier write may have both its copies on one machine, as hints or orphaned rows.
 */
export function areCopiesOnDistinctMachines({ relabelling }: LayoutDocument): boolean {
  return relabelling === undefined;
}
