/**
 * With `--wait-for-co-owners`, the copy check of a restarted node has no time limit for the nodes that share a shard
 * with it. The one that is silent may be the only one that knows of a rollback
 * (docs/internals/data-model.md#copies-and-rollbacks).
 */
import type { NodeId } from "../../core/base/ids.ts";
import { CO_OWNER_WAIT_LOG_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Needs } from "../replica/context.ts";
import { shardsOf } from "../replica/shard-set.ts";

type Deps = Needs<"env" | "membership" | "self">;

/** Tracks the co-owners that have yet to respond, and tells the operator about them. */
export class CoOwnerWait {
  /**
   * The co-owners that the node waits for, each with its peer address. Null if there are none. Not computed on demand:
   * the list of members includes this node's readiness, which depends on this field.
   */
  awaited: string | null = null;
  readonly #r: Deps;
  #coOwners: { readonly layout: ActiveLayout; readonly nodes: readonly NodeId[] } | null = null;
  /** Null until a wait was logged. */
  #loggedMs: number | null = null;

  constructor(r: Deps) {
    this.#r = r;
  }

  /** Whether a co-owner under the current layout is not among the nodes that have responded. */
  goesOn(met: ReadonlySet<NodeId>): boolean {
    const { env, membership, self } = this.#r;
    const layout = membership.layout();
    if (layout === undefined) return true;
    if (this.#coOwners?.layout !== layout) {
      this.#coOwners = { layout, nodes: coOwnersOf(layout, self) };
    }
    const awaited = this.#describe(this.#coOwners.nodes.filter((node) => !met.has(node)));
    this.awaited = awaited;
    if (awaited === null) {
      if (this.#loggedMs !== null) env.logger.info("co-owner-wait-ended", {});
      return false;
    }
    const nowMs = env.clock.monotonicMs();
    if (this.#loggedMs !== null && nowMs - this.#loggedMs < CO_OWNER_WAIT_LOG_MS) return true;
    this.#loggedMs = nowMs;
    env.logger.warn("waiting-for-co-owners", {
      nodes: awaited,
      advice:
        "this node has restarted with --wait-for-co-owners, and takes no part in reads or writes until these nodes " +
        "confirm that its database is not an old copy. Start them. If one is gone for good, remove it, or restart " +
        "this node without the option",
    });
    return true;
  }

  #describe(nodes: readonly NodeId[]): string | null {
    if (nodes.length === 0) return null;
    const members = this.#r.membership.members();
    const named = nodes.map((node) => {
      const url = members.find(({ id }) => id === node)?.peerUrl ?? "";
      return url === "" ? node : `${node} (${url})`;
    });
    return named.join(", ");
  }
}

/** The other current and next owners of this node's shards, without those that an operator has declared lost. */
function coOwnersOf(layout: ActiveLayout, self: NodeId): NodeId[] {
  const nodes = new Set<NodeId>();
  for (const [policy, partition] of shardsOf(layout)) {
    const { all } = layout.owners(policy, partition);
    if (all.includes(self)) for (const owner of all) nodes.add(owner);
  }
  return [...nodes].filter((node) => node !== self && !layout.lost.has(node)).sort();
}
