/**
 * The operator labels a running cluster: it restarts nodes with `--machine`, and then plans and applies the change,
 * after each node or after all of them. A supervisor that lacks a member needs such a plan too, for the cluster follows
 * its `--cores` by itself only once all members are there.
 */
import {
  NO_ORDER,
  type OrderOutcome,
  type RebalanceControl,
} from "../../../src/cluster/rebalance/control.ts";
import { undeclared } from "../checkers/stripes.ts";
import type { FaultKit } from "../faults/fault-kit.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import { lacksMember } from "./supervisors.ts";

/** Between two restarts, and until the operator looks at the layout again. */
const STEP_MS = [20, 400] as const;

/** Sends an order to random nodes until it is accepted or definitely refused. */
type Ask = (
  ask: (control: RebalanceControl) => Promise<OrderOutcome>,
  onEnd: (status: string) => void,
) => void;

export class Labelling {
  /** When the cluster last accepted an order with labels. */
  appliedMs = 0;
  readonly #kit: FaultKit;
  readonly #ask: Ask;
  readonly #random: SeededRandom;
  #isApplying = false;
  #hasStopped = false;

  constructor(kit: FaultKit, ask: Ask) {
    this.#kit = kit;
    this.#ask = ask;
    this.#random = streamOf(kit.world.options.seed, "labelling");
  }

  start(): void {
    const labelling = this.#kit.world.options.machines?.labelling ?? null;
    if (labelling === null) return;
    this.#kit.later(labelling.afterMs, () => {
      this.#kit.world.count(labelling.isNodeByNode ? "labelled node by node" : "labelled at once");
      this.#step(labelling.isNodeByNode);
    });
  }

  /** Called after the faults. Restarts the nodes whose turn has not come, and applies labels until `stop`. */
  finish(): void {
    const { options, clock } = this.#kit.world;
    if (options.machines?.labelling == null && options.machines?.supervisors === undefined) return;
    if (options.ring === null) return;
    for (const node of this.#unlabelled) this.#restart(node);
    const poll = (): void => {
      if (this.#hasStopped) return;
      this.#apply();
      clock.after(this.#random.between(...STEP_MS), poll);
    };
    poll();
  }

  stop(): void {
    this.#hasStopped = true;
  }

  /** The node that plans may not have heard of a restart yet, so it can take several orders. */
  #apply(): void {
    if (this.#isApplying || !this.#isPending) return;
    this.#isApplying = true;
    this.#ask(planAndApply, (status) => {
      if (status === "ordered") this.appliedMs = this.#kit.world.nowMs;
      this.#isApplying = false;
    });
  }

  #step(isNodeByNode: boolean): void {
    const left = this.#unlabelled;
    if (this.#isPending && (isNodeByNode || left.length === 0)) this.#apply();
    else if (left.length > 0) this.#restart(this.#random.pick(left));
    this.#kit.later(this.#random.between(...STEP_MS), () => this.#step(isNodeByNode));
  }

  get #unlabelled(): readonly SimNode[] {
    return this.#kit.world.nodes.filter(({ label, machine }) => label !== machine.label);
  }

  /**
   * True if a member that stays runs with a label that the layout lacks, a new node brings the first one, or the layout
   * has not followed a supervisor that lacks a member.
   */
  get #isPending(): boolean {
    const { present, ring } = this.#kit.world;
    const { members = [], change = null } = ring?.newest?.document ?? {};
    const hasLabels = members.some(({ machine }) => machine !== undefined);
    return present.some((node) => {
      const { id, label } = node;
      const member = members.find((one) => one.id === id);
      if (member === undefined) return (label !== undefined && !hasLabels) || lacksMember(node);
      if (change?.leaving.some((one) => one.id === id)) return false;
      return member.machine !== label || (lacksMember(node) && undeclared(member, node) !== null);
    });
  }

  /** A node that is down, or spare, gets the label at its next start. */
  #restart(node: SimNode): void {
    node.label = node.machine.label;
    this.#kit.trace(`operator: label ${node.index} ${node.label}`);
    if (!node.alive) return;
    this.#kit.down(node);
    this.#kit.world.boot(node.index);
  }
}

async function planAndApply(control: RebalanceControl): Promise<OrderOutcome> {
  const order = { ...NO_ORDER, takeIn: true, acceptsFewerCopies: true };
  const planned = await control.plan(order);
  return planned.status === "planned" ? control.order(order, planned.plan.id) : planned;
}
