/** Resolves the two names of a replacement, each a node or a machine, to pairs of nodes. */

import { counted } from "../../core/base/counted.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { machineNamed, type NamedNode, nodesNamed } from "../../core/text/node-names.ts";
import { badRequest } from "../message/problem.ts";
import { findDeparted, findNode, findNodeOrMachine } from "./find-node.ts";

export interface PlacedNode extends NamedNode {
  readonly stripe?: number | undefined;
  readonly inLayout: boolean;
  readonly state: string;
}

interface Replacement<Name> {
  readonly node: Name;
  readonly by: Name;
}

/** @throws HttpProblem 400 for an unknown name, and unless each old node has a successor. */
export function findReplacements(
  names: Replacement<string>,
  nodes: readonly PlacedNode[],
  departed: readonly NamedNode[],
): Replacement<NodeId>[] {
  const successors = findSuccessors(names.by, nodes);
  // The members of a new machine may join one after another, and those that run are not what it replaces.
  const label = successors[0]?.machine;
  const joined = nodes.filter(
    ({ machine, inLayout, state }) =>
      label !== undefined && machine === label && inLayout && state !== "down",
  );
  const rest = nodes.filter((node) => !successors.includes(node) && !joined.includes(node));
  const gone = findDeparted(names.node, rest, departed);
  if (gone !== undefined)
    return [...joined, ...successors].slice(0, 1).map(({ id }) => ({ node: gone, by: id }));
  const machine = machineNamed(names.node, rest);
  const findOld = (): NodeId =>
    atOneAddress(names.node, nodes)?.member.id ?? findNode(names.node, nodes);
  const old = machine.length > 0 ? machine : withIds([findOld()], nodes);
  const pairs = pairUp(old, successors);
  if (pairs !== null) return pairs;
  throw badRequest(
    `Cannot replace ${JSON.stringify(names.node)} with ${JSON.stringify(names.by)}: they have ${old.length} and ${counted(successors.length, "node")}. ` +
      "Once the new one has joined, let the old one leave, or remove it",
  );
}

/** A machine that returns with an empty disk has the name and the address of the one that it replaces. */
function findSuccessors(name: string, nodes: readonly PlacedNode[]): readonly PlacedNode[] {
  const waiting = machineNamed(
    name,
    nodes.filter(({ inLayout }) => !inLayout),
  );
  if (waiting.length > 0) return waiting;
  const returned = atOneAddress(name, nodes)?.newcomer;
  return returned === undefined ? withIds(findNodeOrMachine(name, nodes), nodes) : [returned];
}

/** A member, and the node without its data that waits at its peer address, if `name` matches just these two. */
function atOneAddress(
  name: string,
  nodes: readonly PlacedNode[],
): { readonly member: PlacedNode; readonly newcomer: PlacedNode } | null {
  const named = nodesNamed(name, nodes);
  const matching = nodes.filter((node) => named.includes(node));
  const member = matching.find(({ inLayout }) => inLayout);
  const newcomer = matching.find(({ inLayout }) => !inLayout);
  if (matching.length !== 2 || member === undefined || newcomer === undefined) return null;
  return member.peerUrl === newcomer.peerUrl ? { member, newcomer } : null;
}

function withIds(ids: readonly NodeId[], nodes: readonly PlacedNode[]): PlacedNode[] {
  return nodes.filter(({ id }) => ids.includes(id));
}

/** Members of the same stripe hold the same partitions, so no other data moves. Null if a node would be left over. */
function pairUp(
  old: readonly PlacedNode[],
  successors: readonly PlacedNode[],
): Replacement<NodeId>[] | null {
  // The cluster admits a supervisor's members together, and pairs them itself, however many there are.
  const [first] = successors;
  if (first !== undefined && old.length !== successors.length && successors.every(isNewMember))
    return old.map(({ id }) => ({ node: id, by: first.id }));
  // When the order is repeated, some successors have joined, and their predecessors have left.
  const needed =
    old.length === successors.length
      ? successors
      : successors.filter(
          ({ stripe, inLayout }) => !inLayout || old.some((node) => node.stripe === stripe),
        );
  if (needed.length !== old.length) return null;
  const inOrder = (nodes: readonly PlacedNode[]): NodeId[] =>
    nodes.toSorted((a, b) => (a.stripe ?? 0) - (b.stripe ?? 0)).map(({ id }) => id);
  const ids = inOrder(needed);
  return inOrder(old).flatMap((node, index) => {
    const by = ids[index];
    return by === undefined ? [] : [{ node, by }];
  });
}

function isNewMember({ inLayout, stripe }: PlacedNode): boolean {
  return !inLayout && stripe !== undefined;
}
