import type { NodeId } from "../../core/base/ids.ts";
import { type Health, nextFallback } from "../../core/layout/fallbacks.ts";
import type { Needs } from "../replica/context.ts";
import type { Route } from "./route.ts";

type Deps = Needs<"membership" | "peerTimes">;

/** The fallbacks that one request has used. Created only when an owner is missing, which is rare. */
export class Fallbacks {
  readonly #r: Deps;
  readonly #route: Route;
  readonly #taken = new Set<NodeId>();

  constructor(r: Deps, route: Route) {
    this.#r = r;
    this.#route = route;
  }

  /**
   * Takes the next healthy fallback of `owner` that is useful, or null. `first` is preferred if it is eligible, whether
   * useful or not.
   */
  next(
    owner: NodeId,
    isUseful: (node: NodeId) => boolean,
    first: NodeId | null = null,
  ): NodeId | null {
    const { layout, policy, partition } = this.#route;
    const walk = layout.fallbacks(policy, partition, owner);
    const node =
      first !== null && walk.includes(first) && !this.#taken.has(first)
        ? first
        : nextFallback(
            walk,
            (one) => this.#taken.has(one) || !isUseful(one),
            (one) => fallbackHealth(this.#r, one),
          );
    if (node !== null) this.#taken.add(node);
    return node;
  }

  take(node: NodeId): void {
    this.#taken.add(node);
  }

  has(node: NodeId): boolean {
    return this.#taken.has(node);
  }

  get count(): number {
    return this.#taken.size;
  }
}

/** A node that does not respond to this one ranks after all that do. */
export function fallbackHealth(r: Needs<"membership" | "peerTimes">, node: NodeId): Health {
  const health = r.membership.liveness(node);
  return health === "up" && r.peerTimes.isSilent(node) ? "suspect" : health;
}
