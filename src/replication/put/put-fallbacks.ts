/** Chooses the fallbacks of one put, and remembers which owners have one. Created only when an owner is missing. */
import type { NodeId } from "../../core/base/ids.ts";
import type { MachineKey } from "../../core/layout/machines.ts";
import type { WriteTally } from "../../core/layout/quorum.ts";
import type { Needs } from "../replica/context.ts";
import { Fallbacks } from "../routing/fallbacks.ts";
import type { Route } from "../routing/route.ts";

export interface AskedFallback {
  readonly node: NodeId;
  readonly owner: NodeId;
  readonly atMs: number;
}

export class PutFallbacks {
  /** Owners that were given a fallback, if one was left. */
  readonly withFallback = new Set<NodeId>();
  /** Owners that are to get a fallback once the put is won. */
  readonly postponed = new Set<NodeId>();
  /** Fallbacks that are expected to respond. */
  readonly asked = new Set<AskedFallback>();
  readonly overloaded: NodeId[] = [];
  readonly #route: Route;
  readonly #tally: WriteTally;
  readonly #fallbacks: Fallbacks;
  /** Fallbacks that have failed or are late, and their machines. */
  readonly #givenUp = new Set<NodeId>();
  readonly #failing = new Set<MachineKey>();
  /** Set if the coordinator is the fallback of `owner`: the members of its machine that a read asks before it. */
  #ahead: { readonly owner: NodeId; readonly nodes: readonly NodeId[] } | null = null;

  constructor(r: Needs<"membership" | "peerTimes">, route: Route, tally: WriteTally) {
    this.#route = route;
    this.#tally = tally;
    this.#fallbacks = new Fallbacks(r, route);
  }

  /**
   * Takes the next fallback of `owner`, or null. A node that could not count is not used, except as in `keptAt`. An
   * owner without a hint catches up through anti-entropy, as in a cluster that has no other node.
   *
   * A put that is won does not go on through the members of a machine on which a fallback has failed. That machine has
   * probably failed as a whole, and until this is detected, each put would be sent to every one of its members.
   */
  next(owner: NodeId, isWon: boolean, isWanted?: (node: NodeId) => boolean): NodeId | null {
    const { layout } = this.#route;
    const isGivenUp = (node: NodeId): boolean =>
      this.withFallback.has(node) || this.#givenUp.has(node);
    return this.#fallbacks.next(owner, (node) => {
      if (isWanted?.(node) === false) return false;
      const machine = layout.machineOf(node);
      if (isWon && this.#failing.has(machine)) return false;
      if (this.#ahead?.owner === owner && this.#ahead.nodes.includes(node)) return true;
      return this.#tally.couldCount(node, owner, isGivenUp);
    });
  }

  /** Stops expecting a fallback that has failed or is late. False if that was done before. */
  giveUp(entry: AskedFallback): boolean {
    this.#givenUp.add(entry.node);
    this.#failing.add(this.#route.layout.machineOf(entry.node));
    return this.asked.delete(entry);
  }

  /**
   * The coordinator keeps the record for `owner` itself. A read asks only the first few fallbacks and may miss this
   * copy, so `owner` gets another unless this is the first. That one may be on the same machine, and then adds no ack.
   */
  keptAt(coordinator: NodeId, owner: NodeId): void {
    this.#fallbacks.take(coordinator);
    const { layout, policy, partition } = this.#route;
    const walk = layout.fallbacks(policy, partition, owner);
    const position = walk.indexOf(coordinator);
    if (position === 0) this.withFallback.add(owner);
    const machine = layout.machineOf(coordinator);
    const nodes = walk.filter((node, at) => at < position && layout.machineOf(node) === machine);
    this.#ahead = { owner, nodes };
  }
}
