/** Decides which member of a machine handles a key, and counts what is passed between the members. */
import type { NamespaceId } from "../core/base/ids.ts";
import { type Key, partitionOf } from "../core/base/key.ts";
import { type CountTable, countMetrics, type Metric, zeros } from "../core/base/metrics.ts";
import type { Siblings } from "../env/siblings.ts";
import type { ServiceDeps } from "./deps.ts";

const COUNTS = {
  passed: ["sibling_requests_passed", "Requests for a key that a sibling has served."],
  served: ["sibling_requests_served", "Requests for a key that were served for a sibling."],
  kept: [
    "sibling_requests_kept",
    "Requests for a sibling's key that were handled here because their body was long or streamed.",
  ],
  operations: ["sibling_operations_passed", "Operations of batches that a sibling has run."],
  fallbacks: [
    "sibling_fallbacks",
    "Requests and operations that were handled here because their sibling was not available.",
  ],
  lost: [
    "sibling_writes_lost",
    "Passed writes with an unknown outcome, because the sibling died or hung.",
  ],
} as const satisfies CountTable;

/** The index of a member that is not connected. No call reaches it. */
const ABSENT = -1;

export class SiblingRouter {
  readonly siblings: Siblings;
  readonly counts = zeros(COUNTS);
  readonly #membership: ServiceDeps["membership"];

  constructor(siblings: Siblings, membership: ServiceDeps["membership"]) {
    this.siblings = siblings;
    this.#membership = membership;
  }

  /**
   * The index of the key's home member, which handles its requests and alone caches it. This member's own index if the
   * home member is unknown.
   */
  homeOf({ namespace, hash }: { readonly namespace: NamespaceId } & Pick<Key, "hash">): number {
    const { siblings } = this;
    const layout = this.#membership.layout();
    const entry = layout?.namespaceById(namespace);
    if (layout === undefined || entry === undefined) return siblings.index;
    const partition = partitionOf(hash, layout.partitions);
    // A new member finds its machine through the first one.
    const member =
      layout.member(siblings.nodeId) ?? layout.member(siblings.nodeIdOf(0) ?? siblings.nodeId);
    if (member === undefined) return siblings.index;
    return siblings.indexOf(layout.memberFor(member.id, entry.policy, partition)) ?? ABSENT;
  }

  isHome(key: Key): boolean {
    return this.homeOf(key) === this.siblings.index;
  }

  collect(): readonly Metric[] {
    return countMetrics(COUNTS, this.counts);
  }
}
