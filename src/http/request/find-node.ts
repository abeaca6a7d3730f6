/** Resolves the short names that operators use for nodes instead of 32-digit ids. */

import type { NodeId } from "../../core/base/ids.ts";
import { editDistance } from "../../core/text/edit-distance.ts";
import {
  describeNode,
  ID_DIGITS_MIN,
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
  throw badRequest(`There is no node ${JSON.stringify(text)}${hint}`);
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
