/** What a layout must satisfy for its machines to be units of failure. */
import type { NodeId } from "../base/ids.ts";
import { idPrefix } from "../text/node-names.ts";
import type { LayoutDocument, LayoutMember } from "./layout.ts";
import { machineOf, membersByMachine } from "./machines.ts";

/**
 * Says which machine lies in two zones, worded for an operator, or returns null. Lost members do not count, so that a
 * machine can be rebuilt elsewhere under its name. Other leavers do, because they stay if the rebalance is stopped.
 */
export function checkMachineZones(
  document: Pick<LayoutDocument, "members" | "change">,
): string | null {
  const labelled = membersNotLost(document).filter(({ machine }) => machine !== undefined);
  for (const [first, ...others] of membersByMachine(labelled).values()) {
    const apart = others.find(
      ({ region, zone }) => region !== first?.region || zone !== first.zone,
    );
    if (first === undefined || apart === undefined) continue;
    return (
      `Machine ${first.machine} must lie in one zone, but ${whereIs(first)} and ${whereIs(apart)}: ` +
      "give all its nodes the same --region and --zone, or correct --machine"
    );
  }
  return null;
}

export function membersNotLost({
  members,
  change,
}: Pick<LayoutDocument, "members" | "change">): readonly LayoutMember[] {
  const lost = new Set(change?.leaving.filter(({ isLost }) => isLost).map(({ id }) => id));
  return members.filter(({ id }) => !lost.has(id));
}

function whereIs({ id, region, zone }: LayoutMember): string {
  return `node ${idPrefix(id)} is in ${region}/${zone}`;
}

/** Returns a test of whether no two of some members are on one machine. */
export function distinctMachinesTest(
  members: readonly LayoutMember[],
): (nodes: readonly NodeId[]) => boolean {
  const machines = new Map(members.map((member) => [member.id, machineOf(member)]));
  return (nodes) => new Set(nodes.map((id) => machines.get(id) ?? id)).size === nodes.length;
}
