/**
 * Which nodes may join, and how. In an empty cluster shards move at once. In a cluster with data, newcomers get their
 * shards by a rebalance (core/rebalance), which every member must support.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { oldestAllowedBy } from "../../core/layout/cluster-version.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { whyTooOld } from "../members/version-gate.ts";
import type { Uses } from "./consensus-parts.ts";
import { lackedFeature } from "./layout-features.ts";

/** Why the node could not read the layout, worded for its operator. Null if it can. */
export function versionObstacle(document: LayoutDocument, entry: MemberEntry): string | null {
  const tooOld = whyTooOld(entry, oldestAllowedBy(document));
  if (tooOld !== null) return tooOld;
  const feature = lackedFeature(document, entry);
  if (feature === undefined) return null;
  return `The cluster has ${feature.name}, and this node's version does not support them: upgrade it`;
}

export interface NewcomersParts extends Uses<"self" | "members"> {
  /** Whether any member is known to hold a row. */
  readonly holdsData: () => boolean;
}

export class Newcomers {
  readonly #parts: NewcomersParts;

  constructor(parts: NewcomersParts) {
    this.#parts = parts;
  }

  /** True if any shards that they get move by a rebalance. REQUIRES: the cluster is formed. */
  joinByRebalance({ change }: LayoutDocument, joiners: readonly MemberEntry[]): boolean {
    return change !== null || this.bringWork(joiners);
  }

  /** Whether data is copied to any of them. */
  bringWork(joiners: readonly MemberEntry[]): boolean {
    return this.#parts.holdsData() && joiners.some(({ role }) => role === "storage");
  }

  /** Why the node cannot join now, worded for its operator. Null if it can. */
  obstacle(document: LayoutDocument, newcomer: MemberEntry): string | null {
    const tooOld = versionObstacle(document, newcomer);
    if (tooOld !== null) return tooOld;
    if (!document.formed || !this.joinByRebalance(document, [newcomer])) return null;
    if (!newcomer.knowsRebalance) {
      return "The cluster holds data, and this node's version cannot rebalance: upgrade it";
    }
    // The member that it replaces is exempt, so join-terms.ts checks the others.
    return newcomer.replaces === "" ? this.rebalanceObstacle(document, []) : null;
  }

  /** Why one of these nodes cannot join. It was eligible, but the layout has begun to use a newer feature since. */
  featureObstacle(document: LayoutDocument, nodes: readonly NodeId[]): string | null {
    for (const node of nodes) {
      const entry = this.#parts.members.get(node)?.entry;
      if (entry === undefined || document.members.some(({ id }) => id === node)) continue;
      const tooOld = versionObstacle(document, entry);
      if (tooOld !== null) return `Node ${this.name(node)} cannot join. ${tooOld}`;
    }
    return null;
  }

  /** Advice about the members, apart from the `lost` ones, that are too old to rebalance. Null if there is none. */
  rebalanceObstacle(document: LayoutDocument, lost: readonly NodeId[]): string | null {
    const old = document.change === null ? this.#tooOld(document, lost) : [];
    if (old.length === 0) return null;
    return (
      "The cluster holds data, so all nodes must support rebalancing. Upgrade these, and start them once if they " +
      `are down, or remove together all that will never return: ${old.map((node) => this.name(node)).join(", ")}`
    );
  }

  /** Members that never reported support for rebalancing. `lost` members are exempt: they will never read a layout. */
  #tooOld({ members }: LayoutDocument, lost: readonly NodeId[]): readonly NodeId[] {
    const { self, members: known } = this.#parts;
    return members
      .map(({ id }) => id)
      .filter(
        (id) => id !== self && !lost.includes(id) && known.get(id)?.entry.knowsRebalance !== true,
      );
  }

  name(node: NodeId): string {
    const url = this.#parts.members.get(node)?.entry.peerUrl;
    return url === undefined ? node : `${node} (${url})`;
  }
}
