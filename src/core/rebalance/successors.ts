/** Who succeeds whom when a machine takes the place of another. */
import type { NodeId } from "../base/ids.ts";
import type { LayoutMember } from "../layout/layout.ts";

type Striped = Pick<LayoutMember, "id" | "stripe">;

/**
 * The successor of each old member: the new one with its stripe, which then copies exactly its shards. Those without
 * such a counterpart are paired in order, and have no successor once the new members are used up.
 */
export function successorsByStripe(
  old: readonly Striped[],
  fresh: readonly Striped[],
): ReadonlyMap<NodeId, NodeId | null> {
  const free = [...fresh].sort((a, b) => (a.stripe ?? 0) - (b.stripe ?? 0));
  const successors = new Map<NodeId, NodeId | null>();
  for (const { id, stripe = 0 } of old) {
    const at = free.findIndex((one) => one.stripe === stripe);
    if (at >= 0) successors.set(id, free.splice(at, 1)[0]?.id ?? null);
  }
  for (const { id } of old) {
    if (!successors.has(id)) successors.set(id, free.shift()?.id ?? null);
  }
  return successors;
}
