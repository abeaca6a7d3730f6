/** What a supervisor (`--cores`) asks of its members: whether it may add some, and that the surplus ones leave. */
import type { LayoutDocument, LayoutMember } from "../core/layout/layout.ts";
import { withoutLabel } from "../core/layout/machines.ts";
import { stayingMembers } from "../core/layout/staying.ts";
import type { TargetLayout } from "../core/rebalance/target-layout.ts";
import type { ClusterParts } from "./cluster-parts.ts";
import { isSurplus } from "./layout/supervised-joins.ts";
import type { RebalanceWorker } from "./rebalance/work.ts";

/** `pending`: ask again. `refused`: it takes an operator. The reason is worded for one. */
interface Obstacle {
  readonly status: "pending" | "refused";
  readonly reason: string;
}

export type LeaveOutcome = { readonly status: "ordered" } | Obstacle;

const NO_LAYOUT: Obstacle = {
  status: "pending",
  reason: "This node has not found its cluster yet",
};

export class SupervisedMember {
  readonly #parts: ClusterParts;
  readonly #worker: RebalanceWorker;

  constructor(parts: ClusterParts, worker: RebalanceWorker) {
    this.#parts = parts;
    this.#worker = worker;
  }

  /** Why the supervisor must not add members yet, or null. The layout tells it its label (`labelInLayout`). */
  whyNotAddMembers(): string | null {
    const { layouts, upgradeCheck } = this.#parts;
    return upgradeCheck.obstacle ?? (layouts.known() === undefined ? NO_LAYOUT.reason : null);
  }

  /** The machine that the layout has for this node, which may differ from the one that it was started with. */
  labelInLayout(): string | undefined {
    const { layouts, options } = this.#parts;
    return layouts.known()?.active.member(options.self)?.machine;
  }

  /**
   * Orders the leave of this and the other surplus members, and gives those that stay their new weights. Repeat it
   * until the node is removed: that is harmless, and an operator may have stopped the rebalance.
   * REQUIRES: this node's stripe is not below its `cores`.
   */
  async orderLeave(): Promise<LeaveOutcome> {
    const { layouts, rebalancer, options } = this.#parts;
    if (layouts.isRemoved) return { status: "ordered" };
    const current = layouts.current();
    if (current === undefined) return NO_LAYOUT;
    const { obstacle } = this.#parts.upgradeCheck;
    if (obstacle !== null) return { status: "pending", reason: obstacle };
    const { document, active } = current;
    const isMember = active.member(options.self) !== undefined;
    if (document.change?.leaving.some(({ id }) => id === options.self))
      return { status: "ordered" };
    if (!document.formed) return { status: "pending", reason: "The cluster is still forming" };
    // Every order resumes the rebalance, and that is for the operator to do.
    if (document.change?.isPaused === true) {
      return {
        status: "pending",
        reason: "The rebalance was stopped. Resume it with gyre cluster plan",
      };
    }
    const target = isMember ? this.#shrunk(document) : this.#passingThrough();
    const outcome = await rebalancer.orders.propose(current, target);
    if (outcome.status === "ordered") return { status: "ordered" };
    const isFinal = outcome.status === "invalid" && layouts.current() === current;
    return { status: isFinal ? "refused" : "pending", reason: outcome.reason };
  }

  /**
   * This node is not a member, but an earlier process may have asked to join, and a voter may still act on that. Only a
   * removed id is safe from it. So the node enters the layout as a gateway, which owns nothing, and is already leaving.
   */
  #passingThrough(): TargetLayout {
    const member = withoutLabel(this.#parts.own());
    return {
      members: [{ ...member, role: "gateway" }],
      leaves: [{ id: member.id, successor: null, isLost: false }],
    };
  }

  /** This node's options stand for those of the others, which may not have been heard since the restart. */
  #shrunk(document: LayoutDocument): TargetLayout {
    const { members, own } = this.#parts;
    const { id: self, machine, cores, weight, role } = own();
    const onMachine = stayingMembers(document).flatMap((member): LayoutMember | [] => {
      if (member.id === self || member.machine !== machine || member.role !== role) return [];
      const declared = members.get(member.id)?.entry ?? member;
      return declared.cores === undefined
        ? []
        : { ...member, stripe: declared.stripe, cores, weight };
    });
    const leavers = [self, ...onMachine.filter(isSurplus).map(({ id }) => id)];
    return {
      members: onMachine.filter((member) => !isSurplus(member)),
      leaves: leavers.map((id) => ({ id, successor: null, isLost: false })),
    };
  }

  /** Whether the node has a layout to act on, in which it is not leaving. */
  isStaying(): boolean {
    const { layouts, options } = this.#parts;
    const document = layouts.current()?.document;
    if (document === undefined) return false;
    return document.change?.leaving.some(({ id }) => id === options.self) !== true;
  }

  /**
   * Whether the node holds no row or hint, so that its directory can go once it is removed. One that an operator
   * removed as lost may hold writes that no other node has. REQUIRES: the node has not been stopped.
   */
  isDrained(): boolean {
    return this.#worker.work().holdsNothing;
  }
}
