import { assert } from "../base/assert.ts";
import type { NodeId } from "../base/ids.ts";
import type { Requirement } from "./consistency.ts";
import type { MachineKey } from "./machines.ts";

export type QuorumOutcome = "pending" | "won" | "lost";

/**
 * `primary=2 fallback=0 of=3`: the owners and the fallbacks that have responded, and the number of owners. A fallback
 * is left out if its machine is counted without it.
 */
export interface AckCounts {
  readonly primary: number;
  readonly fallback: number;
  readonly of: number;
}

export interface Responder {
  readonly node: NodeId;
  /** Index into the requirement's groups; -1 for an owner that is in none. */
  readonly group: number;
  readonly isFallback: boolean;
  state: "open" | "acked" | "failed";
}

/**
 * Counts the responses of one owner set towards a quorum, like Riak's put_core. All owners start as pending, and each
 * fallback of a sloppy quorum adds one more pending node. Duplicate responses count once.
 *
 * The caller defines an ack. For a put it is a durable write. For a get it is a record, or an owner's `absent`. An
 * `unknown` response is a failure, and so is a fallback that has nothing.
 *
 * If the requirement counts machines, a machine counts once, through its owner or through any fallback on it. The
 * owners lie on distinct machines then, so counting nodes gives the same result until a fallback shares a machine with
 * another responder. Only from then on are the counts recomputed after each change.
 */
export class QuorumTally {
  readonly #requirement: Requirement;
  readonly #responders: Responder[] = [];
  /** By group: acks so far, and pending responses. */
  readonly #acked: number[] = [];
  readonly #open: number[] = [];
  /** Like #open, but over all owners, including those in no group. */
  #openInAll: number;
  #primary = 0;
  #fallback = 0;
  /** Two responders are on one machine, and the requirement counts machines. */
  #isMachineShared = false;

  constructor(requirement: Requirement) {
    this.#requirement = requirement;
    const { groups, owners } = requirement;
    this.#openInAll = owners.length;
    for (const group of groups) {
      this.#acked.push(0);
      this.#open.push(group.owners.length);
    }
    for (const node of owners) {
      let group = groups.length - 1;
      while (group >= 0 && !groups[group]?.owners.includes(node)) group--;
      this.#responders.push({ node, group, isFallback: false, state: "open" });
    }
  }

  /**
   * Adds a fallback to the group of the owner that it replaces. Call it before `fail` for that owner, or the request
   * may briefly appear lost. Does nothing if the node is already counted. REQUIRES: `owner` is one of the owners, and
   * the request allows fallbacks.
   */
  addFallback(node: NodeId, owner: NodeId): void {
    const slot = this.#responder(owner);
    assert(slot !== undefined && !slot.isFallback, "a fallback must replace an owner");
    if (this.#responder(node) !== undefined) return;
    this.#isMachineShared ||= this.#onMachineOf(node).length > 0;
    this.#responders.push({ node, group: slot.group, isFallback: true, state: "open" });
    this.#opened(slot.group, 1);
    if (this.#isMachineShared) this.#countMachines();
  }

  /**
   * Whether a new fallback could count: no node on its machine has acked or is expected to. `isGivenUp` tells which of
   * the pending nodes are no longer expected.
   */
  couldCount(node: NodeId, isGivenUp: (node: NodeId) => boolean): boolean {
    return this.#onMachineOf(node).every(
      (other) => other.state === "failed" || (other.state === "open" && isGivenUp(other.node)),
    );
  }

  /** A late ack after a `fail` counts: the node did what was asked. */
  ack(node: NodeId): void {
    const responder = this.#responder(node);
    assert(responder !== undefined, "an ack must come from a node that was asked");
    if (responder.state === "acked") return;
    if (responder.state === "open") this.#opened(responder.group, -1);
    responder.state = "acked";
    this.#shift(this.#acked, responder.group, 1);
    if (responder.isFallback) this.#fallback++;
    else this.#primary++;
    if (this.#isMachineShared) this.#countMachines();
  }

  /** The node refused, is unreachable, or responded `unknown`. Ignored after the node's ack. */
  fail(node: NodeId): void {
    const responder = this.#responder(node);
    assert(responder !== undefined, "a failure must come from a node that was asked");
    if (responder.state !== "open") return;
    responder.state = "failed";
    this.#opened(responder.group, -1);
    if (this.#isMachineShared) this.#countMachines();
  }

  /** Retracts an ack that turned out to be invalid. */
  withdraw(node: NodeId): void {
    const responder = this.#responder(node);
    if (responder?.state !== "acked") return;
    responder.state = "failed";
    this.#shift(this.#acked, responder.group, -1);
    if (responder.isFallback) this.#fallback--;
    else this.#primary--;
    if (this.#isMachineShared) this.#countMachines();
  }

  /** `lost` when the quorum is out of reach even if all pending nodes ack. */
  outcome(): QuorumOutcome {
    const shortInAll = this.#shortInAll();
    if (shortInAll > this.#openInAll) return "lost";
    let isShort = shortInAll > 0;
    for (let i = 0; i < this.#acked.length; i++) {
      const short = this.#shortOf(i);
      if (short > (this.#open[i] as number)) return "lost";
      if (short > 0) isShort = true;
    }
    return isShort ? "pending" : "won";
  }

  /** Acks that are still needed, over all groups. */
  missing(): number {
    return Math.max(this.#shortInGroups(), this.#shortInAll());
  }

  /** True when an ack from this node, or from a fallback in its place, could bring the request closer to its quorum. */
  needs(node: NodeId): boolean {
    const responder = this.#responder(node);
    if (responder === undefined || responder.state === "acked") return false;
    if (responder.group >= 0 && this.#shortOf(responder.group) > 0) return true;
    return this.#shortInAll() > this.#shortInGroups();
  }

  get responders(): readonly Responder[] {
    return this.#responders;
  }

  has(node: NodeId): boolean {
    return this.#responder(node) !== undefined;
  }

  /** The node has neither acked nor failed, so it may still respond. */
  isOpen(node: NodeId): boolean {
    return this.#responder(node)?.state === "open";
  }

  hasAcked(node: NodeId): boolean {
    return this.#responder(node)?.state === "acked";
  }

  counts(): AckCounts {
    return {
      primary: this.#primary,
      fallback: this.#fallback,
      of: this.#requirement.owners.length,
    };
  }

  /** The fallbacks that `counts` includes: of each machine whose owner has not acked, the first that has. */
  countedFallbacks(): NodeId[] {
    const isCounted = (responder: Responder): boolean => {
      if (!responder.isFallback || responder.state !== "acked") return false;
      // The owners come first among the responders.
      const first = this.#onMachineOf(responder.node).find(({ state }) => state === "acked");
      return first === undefined || first === responder;
    };
    return this.#responders.filter(isCounted).map(({ node }) => node);
  }

  /** The responders on the node's machine. None if the requirement counts nodes. */
  #onMachineOf(node: NodeId): Responder[] {
    const { machineOf } = this.#requirement;
    if (machineOf === undefined) return [];
    const machine = machineOf(node);
    return this.#responders.filter((responder) => machineOf(responder.node) === machine);
  }

  #countMachines(): void {
    const { groups, machineOf } = this.#requirement;
    assert(machineOf !== undefined, "only a requirement that counts machines has shared ones");
    for (let i = 0; i < groups.length; i++) {
      const inGroup = this.#responders.filter(({ group }) => group === i);
      const { acked, open } = machinesOf(inGroup, machineOf);
      this.#acked[i] = acked;
      this.#open[i] = open;
    }
    const { acked, open } = machinesOf(this.#responders, machineOf);
    this.#fallback = acked - this.#primary;
    this.#openInAll = open;
  }

  #responder(node: NodeId): Responder | undefined {
    for (const responder of this.#responders) if (responder.node === node) return responder;
    return undefined;
  }

  #shortOf(group: number): number {
    const needed = this.#requirement.groups[group]?.needed ?? 0;
    return Math.max(0, needed - (this.#acked[group] as number));
  }

  #shortInGroups(): number {
    let short = 0;
    for (let i = 0; i < this.#acked.length; i++) short += this.#shortOf(i);
    return short;
  }

  #shortInAll(): number {
    return Math.max(0, this.#requirement.needed - this.#primary - this.#fallback);
  }

  #opened(group: number, by: number): void {
    this.#openInAll += by;
    this.#shift(this.#open, group, by);
  }

  #shift(counts: number[], group: number, by: number): void {
    if (group >= 0) counts[group] = (counts[group] as number) + by;
  }
}

/** How many machines have an ack, and how many others have a pending node. */
function machinesOf(
  responders: readonly Responder[],
  machineOf: (node: NodeId) => MachineKey,
): { readonly acked: number; readonly open: number } {
  const acked = new Set<MachineKey>();
  const reachable = new Set<MachineKey>();
  for (const { node, state } of responders) {
    if (state === "acked") acked.add(machineOf(node));
    if (state !== "failed") reachable.add(machineOf(node));
  }
  return { acked: acked.size, open: reachable.size - acked.size };
}

/**
 * Counts a put's acks separately for each owner set (there are two during a rebalance). The put is won when every set
 * has its quorum. An owner in several sets counts in each, and so does its fallback. Methods are as in QuorumTally.
 */
export class WriteTally {
  readonly #sets: readonly QuorumTally[];

  constructor(requirements: readonly Requirement[]) {
    this.#sets = requirements.map((requirement) => new QuorumTally(requirement));
  }

  addFallback(node: NodeId, owner: NodeId): void {
    if (this.#sets.some((set) => set.has(node))) return;
    const sets = this.#sets.filter((set) => set.has(owner));
    assert(sets.length > 0, "a fallback must replace an owner");
    for (const set of sets) set.addFallback(node, owner);
  }

  /** Whether a new fallback for `owner` could count in every set that has that owner. */
  couldCount(node: NodeId, owner: NodeId, isGivenUp: (node: NodeId) => boolean): boolean {
    return this.#sets.every((set) => !set.has(owner) || set.couldCount(node, isGivenUp));
  }

  ack(node: NodeId): void {
    let isAsked = false;
    for (const set of this.#sets) {
      if (!set.has(node)) continue;
      isAsked = true;
      set.ack(node);
    }
    assert(isAsked, "an ack must come from a node that was asked");
  }

  fail(node: NodeId): void {
    for (const set of this.#sets) if (set.has(node)) set.fail(node);
  }

  withdraw(node: NodeId): void {
    for (const set of this.#sets) set.withdraw(node);
  }

  /** `lost` when any set can no longer reach its quorum. */
  outcome(): QuorumOutcome {
    let outcome: QuorumOutcome = "won";
    for (const set of this.#sets) {
      const one = set.outcome();
      if (one === "lost") return one;
      if (one === "pending") outcome = one;
    }
    return outcome;
  }

  isOpen(node: NodeId): boolean {
    return this.#sets.some((set) => set.isOpen(node));
  }

  hasAcked(node: NodeId): boolean {
    return this.#sets.some((set) => set.hasAcked(node));
  }

  /** Owners and fallbacks, each once. */
  ackedNodes(): NodeId[] {
    const nodes: NodeId[] = [];
    for (const set of this.#sets) {
      for (const { node, state } of set.responders) {
        if (state === "acked" && !nodes.includes(node)) nodes.push(node);
      }
    }
    return nodes;
  }

  /** Each node counts once, even if it is in several sets. A fallback is included if it counts in any of them. */
  counts(): AckCounts {
    const [first] = this.#sets;
    if (first !== undefined && this.#sets.length === 1) return first.counts();
    const owners = new Set<NodeId>();
    const fallbacks = new Set<NodeId>();
    for (const set of this.#sets) {
      for (const { node, isFallback } of set.responders) if (!isFallback) owners.add(node);
      for (const node of set.countedFallbacks()) fallbacks.add(node);
    }
    const primary = [...owners].filter((owner) => this.hasAcked(owner)).length;
    return { primary, fallback: fallbacks.size, of: owners.size };
  }
}
