/** The machines of a cluster, as the commands count and name them. A node without a label is a machine of its own. */

import type { NodeView } from "../../program/remote/views.ts";

/** Equal for two nodes exactly if the layout has them on one machine. */
export function machineKey({ id, machine }: NodeView): string {
  return machine === undefined ? id : `machine ${machine}`;
}

export function countMachines(nodes: readonly NodeView[]): number {
  return new Set(nodes.map(machineKey)).size;
}

/** The label that the node runs with, which tells where it is even before a plan has taken it into the layout. */
export function runningMachine({ machine, pendingMachine }: NodeView): string | undefined {
  return pendingMachine === undefined ? machine : (pendingMachine ?? undefined);
}

/** The label of the machine, if the node is a member of `gyre serve --cores`. */
export function supervisorOf(node: NodeView): string | undefined {
  return node.cores === undefined ? undefined : runningMachine(node);
}

/** The nodes of each `gyre serve`: one, or a supervisor's members. The groups keep the order of their first nodes. */
export function groupByServer(nodes: readonly NodeView[]): [NodeView, ...NodeView[]][] {
  const groups = Map.groupBy(nodes, (node) => supervisorOf(node) ?? node);
  return [...groups.values()].flatMap(([first, ...rest]) =>
    first === undefined ? [] : [[first, ...rest]],
  );
}

/** The nodes of each labelled machine, sorted by label. */
export function nodesByLabel(
  nodes: readonly NodeView[],
  labelOf: (node: NodeView) => string | undefined = ({ machine }) => machine,
): Map<string, NodeView[]> {
  const labels = [...new Set(nodes.flatMap((node) => labelOf(node) ?? []))].sort();
  return new Map(labels.map((label) => [label, nodes.filter((node) => labelOf(node) === label)]));
}

/** The labelled machines of which every node is down. A node that is refused or unreachable is running. */
export function downMachines(nodes: readonly NodeView[]): Map<string, NodeView[]> {
  const isSilent = ({ state, refused, unreachable, dnsFailure, isAddressTaken }: NodeView) =>
    state === "down" && (refused ?? unreachable ?? dnsFailure ?? isAddressTaken) === undefined;
  return new Map([...nodesByLabel(nodes)].filter(([, members]) => members.every(isSilent)));
}

/** Such as `129b5f54 (machine db1)`, for each member that runs with another label than the layout has. */
export function pendingLabels(nodes: readonly NodeView[]): string[] {
  return nodes.flatMap(({ id, pendingMachine: label }) => {
    if (label === undefined) return [];
    return `${id.slice(0, 8)} (${label === null ? "no label" : `machine ${label}`})`;
  });
}
