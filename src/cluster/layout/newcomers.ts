/**
 * Which nodes may join, and how. In an empty cluster shards move at once. In a cluster with data, newcomers get their
 * shards by a rebalance (core/rebalance).
 */
import type { NodeId } from "../../core/base/ids.ts";
import { oldestAllowedBy } from "../../core/layout/cluster-version.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { whyTooOld } from "../members/version-gate.ts";
import type { Uses } from "./consensus-parts.ts";

/** Why the node's release keeps it out, worded for its operator. A member of the previous one may relay its request. */
export function versionObstacle(document: LayoutDocument, entry: MemberEntry): string | null {
  // The entry may be from an address book.
  if (entry.report === undefined) return "Its release is not known until it asks again";
  return whyTooOld(entry, oldestAllowedBy(document));
}

export interface NewcomersParts extends Uses<"members"> {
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

  /** Why one of these nodes cannot join. It was eligible, but the cluster version has risen since. */
  obstacle(document: LayoutDocument, nodes: readonly NodeId[]): string | null {
    for (const node of nodes) {
      const entry = this.#parts.members.get(node)?.entry;
      if (entry === undefined || document.members.some(({ id }) => id === node)) continue;
      const tooOld = versionObstacle(document, entry);
      if (tooOld !== null) return `Node ${this.name(node)} cannot join. ${tooOld}`;
    }
    return null;
  }

  name(node: NodeId): string {
    const url = this.#parts.members.get(node)?.entry.peerUrl;
    return url === undefined ? node : `${node} (${url})`;
  }
}
