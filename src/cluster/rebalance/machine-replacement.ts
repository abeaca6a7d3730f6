/** Widens an operator's `replace` from nodes to machines, where the new node is a member of a supervisor. */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { machineOf, usesMachines } from "../../core/layout/machines.ts";
import { successorsByStripe } from "../../core/rebalance/successors.ts";
import { withSupervisorOf } from "../layout/supervised-joins.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { RebalanceOrder } from "./control.ts";

/** This node's view of the other nodes when an operator asks for a replacement. */
export interface KnownNodes {
  readonly document: LayoutDocument;
  /** Nodes that ask to join and are eligible. */
  readonly newcomers: readonly MemberEntry[];
  /** Undefined for an unknown node. */
  entryOf(node: NodeId): MemberEntry | undefined;
  isUp(node: NodeId): boolean;
}

export interface Replacements {
  /** By the member that leaves. */
  readonly successors: ReadonlyMap<NodeId, NodeId | null>;
  readonly admitted: readonly MemberEntry[];
}

/**
 * A supervisor's new members are admitted together, and succeed the named members by stripe, however the order pairs
 * them. If the whole supervisor is new, it also replaces the other members of the old machine that are down.
 */
export function byMachines(pairs: RebalanceOrder["replace"], known: KnownNodes): Replacements {
  const { document, newcomers, isUp } = known;
  const successors = new Map<NodeId, NodeId | null>(pairs.map(({ node, by }) => [node, by]));
  const admitted = new Set<MemberEntry>();
  const hasSuccessor = (node: NodeId): boolean =>
    successors.has(node) ||
    document.change?.leaving.some(({ id, successor }) => id === node && successor) === true;
  for (const { by } of pairs) {
    const newcomer = newcomers.find(({ id }) => id === by);
    if (newcomer === undefined || admitted.has(newcomer)) continue;
    admitted.add(newcomer);
    const group = usesMachines(document) ? withSupervisorOf(newcomer, newcomers) : [];
    const named = document.members.filter(({ id }) =>
      pairs.some((pair) => pair.node === id && group.some((one) => one.id === pair.by)),
    );
    const isLostWithThem = (member: LayoutMember): boolean =>
      member.role === "storage" &&
      !isUp(member.id) &&
      !hasSuccessor(member.id) &&
      named.some((one) => machineOf(one) === machineOf(member) && !isUp(one.id));
    const others = group.length === newcomer.cores ? document.members.filter(isLostWithThem) : [];
    for (const member of group) admitted.add(member);
    for (const [old, successor] of successorsByStripe([...named, ...others], group)) {
      successors.set(old, successor);
    }
  }
  return { successors, admitted: [...admitted] };
}
