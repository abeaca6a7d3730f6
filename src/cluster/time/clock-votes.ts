/**
 * The nodes of a machine read one clock, so a machine has one vote in every median and majority of clocks
 * (docs/internals/time.md). This node's machine votes through the local clock, and any other machine
 * through the newest sample of its nodes, which is the first to show that its clock has been set.
 */
import type { MachineId, NodeId } from "../../core/base/ids.ts";
import { type MachineKey, machineOf } from "../../core/layout/machines.ts";

export interface ClockLabels {
  readonly self: NodeId;
  /** The label that the node's process runs with, as far as this node has heard. */
  readonly gossiped: (node: NodeId) => MachineId | undefined;
  readonly inLayout: (node: NodeId) => MachineId | undefined;
}

export class ClockVotes {
  readonly #labels: ClockLabels;

  constructor(labels: ClockLabels) {
    this.#labels = labels;
  }

  /** Whether the node reads this node's clock, and so can neither confirm nor refute it. True for this node itself. */
  isLocal(node: NodeId): boolean {
    return this.isSameClock(node, this.#labels.self);
  }

  isSameClock(a: NodeId, b: NodeId): boolean {
    return this.#machineOf(a) === this.#machineOf(b);
  }

  /** Deletes the samples that have no vote. It judges them all, because a label may be learned after its sample. */
  keepOneEach(samples: Map<NodeId, { readonly takenMs: number }>): void {
    const hasVoted = new Set([this.#machineOf(this.#labels.self)]);
    const newestFirst = [...samples].sort(([, a], [, b]) => b.takenMs - a.takenMs);
    for (const [peer] of newestFirst) {
      const machine = this.#machineOf(peer);
      if (hasVoted.has(machine)) samples.delete(peer);
      hasVoted.add(machine);
    }
  }

  /**
   * Unlike quorums, medians need not be counted alike on all nodes, so a label need not wait for the layout. Nor may
   * it: nodes that wait to join are sampled too, and those of one new machine could outvote the cluster. The layout's
   * label remains for a node that was restarted without its own.
   */
  #machineOf(id: NodeId): MachineKey {
    const { gossiped, inLayout } = this.#labels;
    return machineOf({ id, machine: gossiped(id) ?? inLayout(id) });
  }
}
