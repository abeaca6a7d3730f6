/**
 * Decides where the scans of a list can stand in for the read before a delete
 * (docs/internals/plain-writes.md#a-delete-reads-all-owners-first).
 */

import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import type { PartitionId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { mayHaveHints } from "../get/owner-poll.ts";
import type { Needs } from "../replica/context.ts";
import type { ListRequest } from "../replica/requests.ts";

/** By partition: true if a quorum of its owners is all that a delete must read, and the list has scanned one. */
export function shardsReadForDelete(
  { membership }: Needs<"membership">,
  layout: ActiveLayout,
  { isForDelete, namespace, level = "quorum", session }: ListRequest,
): (partition: PartitionId) => boolean {
  const isPlain = namespace.kind === undefined && session === null;
  const hasQuorum = level === "quorum" || level === "all";
  // An older node would refuse the delete that brings the context back.
  if (!(isForDelete && isPlain && hasQuorum && hasClusterVersion(membership, 9)))
    return () => false;
  return (partition) =>
    !mayHaveHints({ layout, owners: layout.owners(namespace.policy, partition) });
}
