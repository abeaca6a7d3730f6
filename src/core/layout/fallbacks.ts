/**
 * Sloppy quorum: chooses the fallback for an unavailable owner from the nodes that follow the owners in the preference
 * list (DeCandia et al. 2007, section 4.6). ActiveLayout.fallbacks supplies the list.
 */

import type { NodeId, PartitionId } from "../base/ids.ts";
import type { ActiveLayout } from "./active-layout.ts";

export type Health = "up" | "suspect" | "down";

/** The first node of `walk` that is up and not excluded, or else the first suspect one, or else null. */
export function nextFallback(
  walk: readonly NodeId[],
  isExcluded: (node: NodeId) => boolean,
  healthOf: (node: NodeId) => Health,
): NodeId | null {
  let suspect: NodeId | null = null;
  for (const node of walk) {
    if (isExcluded(node)) continue;
    const health = healthOf(node);
    if (health === "up") return node;
    if (health === "suspect") suspect ??= node;
  }
  return suspect;
}

/** Whether the policy lets `node` store writes on behalf of `owner`. False for the owners themselves. */
export function mayBeFallback(
  layout: Pick<ActiveLayout, "fallbacks">,
  shard: { readonly policy: string; readonly partition: PartitionId },
  node: NodeId,
  owner: NodeId,
): boolean {
  return layout.fallbacks(shard.policy, shard.partition, owner).includes(node);
}

/**
 * The first owner for which `node` may be the fallback, or null if the policy allows none. Deterministic. An owner on
 * the node's own machine goes first, which leaves the places of the others to further machines.
 */
export function firstOwnerFor(
  layout: Pick<ActiveLayout, "fallbacks" | "machineOf">,
  shard: { readonly policy: string; readonly partition: PartitionId },
  owners: readonly NodeId[],
  node: NodeId,
): NodeId | null {
  const allowed = owners.filter((owner) => mayBeFallback(layout, shard, node, owner));
  const machine = layout.machineOf(node);
  return allowed.find((owner) => layout.machineOf(owner) === machine) ?? allowed[0] ?? null;
}
