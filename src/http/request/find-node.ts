/** Resolves the short names that operators use for nodes instead of 32-digit ids. */

import type { NodeId } from "../../core/base/ids.ts";
import { editDistance } from "../../core/text/edit-distance.ts";
import {
  describeNode,
  ID_DIGITS_MIN,
  machineNamed,
  type NamedNode,
  namesOf,
  nodesNamed,
  plainName,
  SHORT_ID_DIGITS,
} from "../../core/text/node-names.ts";
import { badRequest } from "../message/problem.ts";

/** @throws HttpProblem 400 unless exactly one node has this name, naming the candidates. */
export function findNode(text: string, nodes: readonly NamedNode[]): NodeId {
  const given = plainName(text);
  const meant = nodesNamed(text, nodes);
  const [first] = meant;
  const describe = (node: NamedNode): string => describeNode(node, nodes);
  if (first !== undefined && meant.length === 1) return first.id;
  if (first !== undefined) {
    throw badRequest(
      `${JSON.stringify(text)} is ambiguous, it matches ${meant.map(describe).join(", ")}: give more of the id`,
    );
  }
  const near = nodes.filter((node) =>
    [...namesOf(node), node.id.slice(0, SHORT_ID_DIGITS)].some((name) => isNear(given, name)),
  );
  const [only] = near;
  const hint =
    only === undefined || near.length > 1
      ? `: want an id prefix or address of one of ${nodes.map(describe).join(", ")}`
      : `. Did you mean ${describe(only)}?`;
  const labels = [...new Set(nodes.flatMap(({ machine }) => machine ?? []))].sort();
  const machines = labels.length === 0 ? "" : ` (machines: ${labels.join(", ")})`;
  throw badRequest(`There is no node ${JSON.stringify(text)}${machines}${hint}`);
}

/** The nodes of the machine with this name, or else the one node. @throws as findNode */
export function findNodeOrMachine(text: string, nodes: readonly NamedNode[]): NodeId[] {
  const members = machineNamed(text, nodes);
  if (members.length > 0) return members.map(({ id }) => id);
  const node = findNode(text, nodes);
  if (nodes.every(({ machine }) => machine !== plainName(text))) return [node];
  throw badRequest(
    `${JSON.stringify(text)} is ambiguous, it matches a machine and also node ${shortId(node, nodes)}: give ids`,
  );
}

/** A departed node of this name. A new node may have taken over its address or label, so present nodes come first. */
export function findDeparted(
  text: string,
  present: readonly NamedNode[],
  departed: readonly NamedNode[],
): NodeId | undefined {
  const among = (nodes: readonly NamedNode[]): NamedNode | undefined =>
    nodesNamed(text, nodes)[0] ?? machineNamed(text, nodes)[0];
  return among(present) === undefined ? among(departed)?.id : undefined;
}

/** An id prefix that no other node shares. */
export function shortId(id: NodeId, nodes: readonly NamedNode[]): string {
  let digits = SHORT_ID_DIGITS;
  const isShared = (node: NamedNode) => node.id !== id && node.id.startsWith(id.slice(0, digits));
  while (nodes.some(isShared)) digits++;
  return id.slice(0, digits);
}

function isNear(given: string, name: string): boolean {
  return name.length >= ID_DIGITS_MIN && editDistance(given, name) <= Math.floor(name.length / 4);
}
