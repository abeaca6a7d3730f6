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
    const cores = machines?.supervisors?.cores[index] ?? 0;
    const supervisor = cores === 0 ? null : { cores, weights: [1] };
    const hasLabel = isShared || supervisor !== null || machines?.labelsSingleNodes === true;
    const label = hasLabel ? parseMachineId(`machine-${index}`) : undefined;
    return { index, region: index % regions, label, supervisor, nodes: [] };
  };
  return ofNodes.map((at, index) => {
    const machine = known.get(at) ?? create(at);
    known.set(at, machine);
    const role = index < nodes ? "storage" : "gateway";
    const node = new SimNode(index, machine, role, durability === "process");
    const place = machine.nodes.length;
    const isSupervised = role === "storage" && machine.supervisor !== null;
    if (isSupervised && place < machine.supervisor.cores) node.stripe = place;
    // Only the first member of a supervisor can have run without it.
    if (machines?.labelling === null || (isSupervised && place > 0)) node.label = machine.label;
    machine.nodes.push(node);
    return node;
  });
}

/** The `--bootstrap-expect` of a world. A supervisor counts as one. */
export function expectedAtFounding({ nodes, ring, machines }: SimOptions): number {
  const founders = ring?.founders ?? nodes;
  return machines?.supervisors ? new Set(machines.ofNodes.slice(0, founders)).size : founders;
}

/** The machines of these nodes, each once. */
export function machinesOf(nodes: readonly SimNode[]): SimMachine[] {
  return [...new Set(nodes.map(({ machine }) => machine))];
}

/** The nodes of the machine that are members, or are joining. */
export function presentOn({ nodes }: SimMachine): SimNode[] {
  return nodes.filter(({ part }) => part === "here");
}
