/**
 * What becomes of a newcomer's machine label when the cluster admits it without an operator. The first labels
 * move shards and change how majorities are counted, so in a formed cluster only a plan sets them.
 */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { membersNotLost } from "../../core/layout/machine-checks.ts";
import { usesMachines } from "../../core/layout/machines.ts";
import { idPrefix } from "../../core/text/node-names.ts";
import type { MemberEntry } from "../members/member-entry.ts";

/** A cluster that is still forming takes no plans, and has no data to move. */
export function takesLabels(document: LayoutDocument): boolean {
  return usesMachines(document) || !document.formed;
}

/**
 * Why the newcomer must wait for an operator, or null. One that is alone on its machine loses nothing by joining
 * without its label. One that shares a machine would get copies of the other member's keys, unless the layout has
 * both labels.
 *
 * @param others the members that stay, and the other nodes that ask to join.
 */
export function labelWait(
  document: LayoutDocument,
  newcomer: MemberEntry,
  others: readonly MemberEntry[],
): string | null {
  const { id, machine, region, zone, role } = newcomer;
  if (machine === undefined) return null;
  const inLayout = membersNotLost(document).filter((member) => member.machine === machine);
  // Newcomers that disagree about a new machine wait, or the layout would refuse them with all others that ask.
  const onMachine =
    inLayout.length > 0 ? inLayout : others.filter((one) => one.machine === machine);
  const elsewhere = onMachine.find((one) => one.region !== region || one.zone !== zone);
  if (elsewhere !== undefined) {
    return `Its machine ${machine} is in zone ${elsewhere.zone} of region ${elsewhere.region}, and a machine lies in one zone. Correct its --machine, --zone or --region`;
  }
  if (!document.formed || role !== "storage") return null;
  const isLabelled = (node: NodeId): boolean => {
    const member = document.members.find((one) => one.id === node);
    return member === undefined ? usesMachines(document) : member.machine === machine;
  };
  const sharer = others.find(
    (one) =>
      one.id !== id && one.role === "storage" && one.machine === machine && !isLabelled(one.id),
  );
  if (sharer === undefined) return null;
  return (
    `It shares the machine ${machine} with node ${idPrefix(sharer.id)}, and that label is not in effect yet. ` +
    "Apply the labels with gyre cluster plan"
  );
}
