/** The first machine label changes the layout's format. It needs every member's support, and ends downgrades. */
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { hasMachines, usesMachines, withoutLabel } from "../../core/layout/machines.ts";
import { asSingleNode } from "../../core/layout/stripes.ts";
import type { TargetLayout } from "../../core/rebalance/target-layout.ts";
import type { FeatureSupport } from "../layout/feature-support.ts";
import { MACHINES } from "../layout/layout-features.ts";

export const ENDS_DOWNGRADES =
  "This plan sets the first machine labels. Afterwards no node can be downgraded to version 0.5.0 or older, and no such node can join";

export function bringsFirstLabels(
  current: LayoutDocument,
  { members = [] }: Pick<TargetLayout, "members">,
): boolean {
  return !usesMachines(current) && hasMachines({ members });
}

/** Advice about the members and newcomers that could not read the labels of the target. Null if there is none. */
export async function labelObstacle(
  support: FeatureSupport,
  current: LayoutDocument,
  target: TargetLayout,
): Promise<string | null> {
  if (!bringsFirstLabels(current, target)) return null;
  const { members = [], leaves = [] } = target;
  const lost = new Set(leaves.filter(({ isLost }) => isLost).map(({ id }) => id));
  const all = new Map([...current.members, ...members].map((member) => [member.id, member]));
  const readers = [...all.values()].filter(({ id }) => !lost.has(id)).map(withoutLabel);
  const document = { ...current, members: readers };
  await support.refresh(document, MACHINES);
  return support.obstacle(document, MACHINES);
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
