/**
 * The layout of a new cluster built from another cluster's backups, to rehearse a restore next to it. Namespaces,
 * policies and rows are the same. All ids are new, so that neither cluster mistakes the other's nodes for its own.
 */
import type { ClusterId, NodeId, PartitionId } from "../base/ids.ts";
import { atOnce } from "../base/steps.ts";
import type { Assignment, LayoutDocument, LayoutMember, Rebalance } from "./layout.ts";
import { replaceMembers } from "./layout-rules.ts";
import { UNCHANGED } from "./staying.ts";

/** The ids in the new cluster. */
export interface NewIdentities {
  readonly clusterId: ClusterId;
  readonly nodeId: (former: NodeId) => NodeId;
}

/**
 * @param onlyNode the former id of the only restored node, or null if all storage members are restored.
 * @returns null if that node held no data, because it was a gateway or not a member.
 */
export function layoutOfNewCluster(
  former: LayoutDocument,
  { clusterId, nodeId }: NewIdentities,
  onlyNode: NodeId | null,
): LayoutDocument | null {
  const isLeft = ({ id, role }: LayoutDocument["members"][number]) =>
    role === "storage" && (onlyNode === null || id === onlyNode);
  const members = former.members.filter(isLeft);
  if (members.length === 0) return null;
  // A single node takes over all shards. If all storage members are restored, each already has the rows it owns.
  const left = onlyNode === null ? { ...former, members } : withSoleMember(former, members);
  const assignments: Record<string, Assignment> = {};
  for (const [policy, assignment] of Object.entries(left.assignments)) {
    assignments[policy] = assignment.map((owners) => owners.map(nodeId));
  }
  const renamed = left.members.map((member) => ({ ...member, id: nodeId(member.id) }));
  return {
    ...left,
    clusterId,
    // The backups may hold two consecutive layout versions. A node adopts a direct successor only if its parent hash
    // matches, and those hashes belong to the former cluster. Doubled versions are never consecutive, so the newer one
    // is adopted without that check.
    version: 2 * former.version,
    parent: former.parent === "" ? "0".repeat(64) : former.parent,
    expect: Math.min(former.expect, renamed.length),
    formed: true,
    members: renamed.sort((a, b) => (a.id < b.id ? -1 : 1)),
    voters: left.voters.map(nodeId).sort(),
    removed: [],
    assignments,
    change: left.change === null ? null : renamedChange(withoutGateways(left), nodeId),
    ...renamedPhases(left, nodeId),
  };
}

/** Ends the rebalance and the phases after a change of machines, which would wait for the other members forever. */
function withSoleMember(former: LayoutDocument, members: readonly LayoutMember[]): LayoutDocument {
  const { relabelling: _relabelling, regrouping: _regrouping, ...settled } = former;
  return {
    ...atOnce(replaceMembers(settled, members, former.removed, former.parent)),
    change: null,
  };
}

/** Doubles version numbers, as layoutOfNewCluster does. */
function renamedPhases(
  { relabelling, regrouping }: LayoutDocument,
  nodeId: NewIdentities["nodeId"],
): Pick<LayoutDocument, "relabelling" | "regrouping"> {
  const before = regrouping?.before.map((member) => ({ ...member, id: nodeId(member.id) }));
  before?.sort((a, b) => (a.id < b.id ? -1 : 1));
  return {
    ...(relabelling !== undefined && { relabelling: { since: 2 * relabelling.since } }),
    ...(before !== undefined && { regrouping: { before } }),
  };
}

/** Gateways are not restored, so they must not be listed as leaving. */
function withoutGateways({ members, change }: LayoutDocument): Rebalance {
  const { leaving, ...rest } = change ?? UNCHANGED;
  return { ...rest, leaving: leaving.filter(({ id }) => members.some((one) => one.id === id)) };
}

/** Doubles version numbers, as layoutOfNewCluster does. */
function renamedChange(
  { moved, leaving, isPaused, round }: Rebalance,
  nodeId: NewIdentities["nodeId"],
): Rebalance {
  const next: Record<string, ReadonlyMap<PartitionId, readonly NodeId[]>> = {};
  for (const [policy, shards] of Object.entries(round?.next ?? {})) {
    next[policy] = new Map(
      [...shards].map(([partition, owners]) => [partition, owners.map(nodeId)]),
    );
  }
  return {
    moved: 2 * moved,
    isPaused,
    leaving: leaving
      .map((leaver) => ({
        ...leaver,
        id: nodeId(leaver.id),
        successor: leaver.successor === null ? null : nodeId(leaver.successor),
      }))
      .sort((a, b) => (a.id < b.id ? -1 : 1)),
    round: round === null ? null : { ...round, id: 2 * round.id, next },
  };
}
