/** The first machine labels change placement, so only an order that applies the members' options sets them. */
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { hasMachines, usesMachines } from "../../core/layout/machines.ts";
import { asSingleNode } from "../../core/layout/stripes.ts";
import type { TargetLayout } from "../../core/rebalance/target-layout.ts";

export function bringsFirstLabels(
  current: LayoutDocument,
  { members = [] }: Pick<TargetLayout, "members">,
): boolean {
  return !usesMachines(current) && hasMachines({ members });
}

/**
 * The part of the target that needs no labels. The members of a supervisor wait for theirs, or two copies would land on
 * their machine. Only a successor does not wait, and stands in for the whole machine until then.
 */
export function withoutLabels(target: TargetLayout): TargetLayout {
  const { members = [], leaves = [] } = target;
  const mayGoOn = ({ id, cores, stripe }: LayoutMember): boolean =>
    cores === undefined || (stripe === 0 && leaves.some(({ successor }) => successor === id));
  return { ...target, members: members.filter(mayGoOn).map(asSingleNode) };
}
