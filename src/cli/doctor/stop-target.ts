/** Finds what `gyre cluster can-stop` is asked about: one node, or all nodes of a machine. */

import type { NodeId } from "../../core/base/ids.ts";
import { machineNamed, type NamedNode, nodesNamed, plainName } from "../../core/text/node-names.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { ClusterView, NodeView } from "../../program/remote/views.ts";
import { nameOf } from "../kit/links.ts";
import { groupByServer, nodesByLabel, runningMachine, supervisorOf } from "../kit/machines.ts";
import { some } from "./finding.ts";

export type StopTarget =
  | { readonly machine: null; readonly nodes: readonly [NodeView] }
  | { readonly machine: string; readonly nodes: readonly NodeView[] };

/**
 * A supervisor's member stands for its machine, except at its own address.
 * @throws CliError (usage) if the address is that of a load balancer.
 */
export function respondingNode(cluster: ClusterView, [url = ""]: readonly string[]): StopTarget {
  const behind = cluster.nodes.filter((node) => plainName(node.url) === plainName(url));
  if (groupByServer(behind).length > 1)
    throw usageError(`Name the node to stop: several nodes advertise ${url}`);
  const self = cluster.nodes.find(({ id }) => id === cluster.self);
  const machine = self && supervisorOf(self);
  if (machine !== undefined && plainName(self?.ownUrl ?? "") !== plainName(url))
    return findMachine(machine, cluster);
  return findNode(cluster.self, cluster);
}

/**
 * A machine is often named like the host in its nodes' addresses, so a name that matches only nodes of that machine
 * means the machine. So does an address that all its nodes have.
 * @throws CliError (usage) unless the name means exactly one node or machine.
 */
export function findTarget(name: string, cluster: ClusterView): StopTarget {
  const machine = machineNamed(name, cluster.nodes.map(named))[0]?.machine ?? plainName(name);
  const nodes = machinesOf(cluster).get(machine);
  if (nodes === undefined) return findNode(name, cluster);
  const others = nodesMeant(name, cluster).filter((node) => !nodes.includes(node));
  if (others.length === 0) return { machine, nodes };
  throw usageError(
    `${JSON.stringify(name)} is ambiguous, it matches a machine and also ${some(others.map(nameOf))}: give --machine ${machine}, or the node's whole id`,
  );
}

/** @throws CliError (usage) if no node has this label. */
export function findMachine(name: string, cluster: ClusterView): StopTarget {
  const machines = machinesOf(cluster);
  const machine = plainName(name);
  const nodes = machines.get(machine);
  if (nodes !== undefined) return { machine, nodes };
  const want =
    machines.size === 0 ? "no node has a label" : `want one of ${some([...machines.keys()])}`;
  throw usageError(`There is no machine ${JSON.stringify(name)}: ${want}`);
}

/** @throws CliError (usage) unless exactly one node has this name. */
export function findNode(name: string, cluster: ClusterView): StopTarget {
  const meant = nodesMeant(name, cluster);
  const [node] = meant;
  if (node !== undefined && meant.length === 1) return { machine: null, nodes: [node] };
  const labels = [...machinesOf(cluster).keys()];
  const orMachine = labels.length === 0 ? "" : `, or one of the machines ${some(labels)}`;
  throw usageError(
    node === undefined
      ? `There is no node ${JSON.stringify(name)}: want an id prefix or address of one of ${some(cluster.nodes.map(nameOf))}${orMachine}`
      : `${JSON.stringify(name)} is ambiguous, it matches ${some(meant.map(nameOf))}: give its id${orMachine}`,
  );
}

/** By the labels that the nodes run with, because they stop together whatever the layout says. */
function machinesOf({ nodes }: ClusterView): Map<string, NodeView[]> {
  return nodesByLabel(nodes, runningMachine);
}

function nodesMeant(name: string, { nodes }: ClusterView): NodeView[] {
  return nodes.filter((node) => nodesNamed(name, [named(node)]).length > 0);
}

function named(node: NodeView): NamedNode {
  const { id, url, peerUrl, ownUrl } = node;
  return { id: id as NodeId, url, peerUrl, ownUrl, machine: runningMachine(node) };
}
