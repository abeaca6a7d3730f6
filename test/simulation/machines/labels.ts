/**
 * Which nodes count as one failure, by the labels of a layout. The rules are repeated here on purpose: the checkers
 * must not share the formulas that they check.
 */
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import type { SimNode } from "../sim-node.ts";

/** By node index. A node without a label is a machine of its own. */
export type Labels = readonly (string | undefined)[];

export function labelsIn({ members }: LayoutDocument, nodes: readonly SimNode[]): Labels {
  return nodes.map((node) => members.find(({ id }) => id === node.id)?.machine);
}

/** The labels of a cluster that knows all its machines. */
export function trueLabels(nodes: readonly SimNode[]): Labels {
  return nodes.map(({ machine }) => machine.label);
}

export function machinesAmong(labels: Labels, nodes: readonly number[]): number {
  return new Set(nodes.map((node) => labels[node] ?? node)).size;
}

/** True if no two of the nodes share a machine. Only then does a set of owners count machines. */
export function areApart(labels: Labels, nodes: readonly number[]): boolean {
  return machinesAmong(labels, nodes) === nodes.length;
}
