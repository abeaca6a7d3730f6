/** The members without which a cluster admits no node, and what to do if they are away. */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";

/** Names a member that cannot take part. Returns null for one that can. */
export type Absence = (node: NodeId) => string | null;

export function majorityObstacle({ voters }: LayoutDocument, absence: Absence): string | null {
  const absent = voters.flatMap((node) => absence(node) ?? []);
  if (2 * absent.length < voters.length) return null;
  return (
    `No majority of the voters is up. Start these, or mend the network to them: ${absent.join(", ")}. ` +
    "If their disks are lost, see docs/operations/troubleshooting.md#when-most-voters-are-gone"
  );
}

/** A freeze (freezer.ts) and a sole voter's notice (LayoutNotice) each need every storage member. */
export function storageObstacle(
  { members, voters, change }: LayoutDocument,
  byRebalance: boolean,
  absence: Absence,
): string | null {
  if (byRebalance && voters.length > 1) return null;
  const lost = new Set(change?.leaving.filter(({ isLost }) => isLost).map(({ id }) => id));
  const absent = members
    .filter(({ id, role }) => role === "storage" && !lost.has(id))
    .flatMap(({ id }) => absence(id) ?? []);
  if (absent.length === 0) return null;
  return (
    `A cluster ${byRebalance ? "with one voter" : "without data"} adds a node only while all storage nodes are up. ` +
    `Start these, or \`gyre cluster remove\` those that will never return: ${absent.join(", ")}`
  );
}
