/** Which nodes of a world share a machine. */
import { parseMachineId } from "../../../src/core/base/ids.ts";
import type { SimOptions } from "../options.ts";
import { type SimMachine, SimNode } from "../sim-node.ts";

/** The nodes of a world, on their machines. In a world without `machines` each has one to itself. */
export function createNodes(options: SimOptions): SimNode[] {
  const { nodes, gateways, regions, durability, machines } = options;
  const ofNodes = machines?.ofNodes ?? Array.from({ length: nodes + gateways }, (_, node) => node);
  const known = new Map<number, SimMachine>();
  const create = (index: number): SimMachine => {
    const isShared = ofNodes.indexOf(index) !== ofNodes.lastIndexOf(index);
    const hasLabel = isShared || machines?.labelsSingleNodes === true;
    const label = hasLabel ? parseMachineId(`machine-${index}`) : undefined;
    return { index, region: index % regions, label, nodes: [] };
  };
  return ofNodes.map((at, index) => {
    const machine = known.get(at) ?? create(at);
    known.set(at, machine);
    const role = index < nodes ? "storage" : "gateway";
    const node = new SimNode(index, machine, role, durability === "process");
    if (machines?.labelling === null) node.label = machine.label;
    machine.nodes.push(node);
    return node;
  });
}

/** The machines of these nodes, each once. */
export function machinesOf(nodes: readonly SimNode[]): SimMachine[] {
  return [...new Set(nodes.map(({ machine }) => machine))];
}

/** The nodes of the machine that are members, or are joining. */
export function presentOn({ nodes }: SimMachine): SimNode[] {
  return nodes.filter(({ part }) => part === "here");
}
