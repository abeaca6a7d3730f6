/** Decides which member of a machine handles a key, and counts what is relayed between the members. */
import type { NamespaceId } from "../../core/base/ids.ts";
import { type Key, partitionOf } from "../../core/base/key.ts";
import { type CountTable, countMetrics, type Metric, zeros } from "../../core/base/metrics.ts";
import type { LocalChannel } from "../../env/local-channel.ts";
import type { ServiceDeps } from "../deps.ts";

const COUNTS = {
  relayed: ["sibling_requests_passed", "Requests for a key that another member has served."],
  served: ["sibling_requests_served", "Requests for a key that were served for another member."],
  kept: [
    "sibling_requests_kept",
    "Requests for another member's key that were handled here because their body was long or streamed.",
  ],
  operations: ["sibling_operations_passed", "Operations of batches that another member has run."],
  fallbacks: [
    "sibling_fallbacks",
    "Requests and operations that were handled here because their home member was not available.",
  ],
  lost: [
    "sibling_writes_lost",
    "Relayed writes with an unknown outcome, because the home member died or hung.",
  ],
} as const satisfies CountTable;

/** The index of a member that is not connected. No call reaches it. */
const ABSENT = -1;

export class HomeRouter {
  readonly localChannel: LocalChannel;
  readonly counts = zeros(COUNTS);
  readonly #membership: ServiceDeps["membership"];

  constructor(localChannel: LocalChannel, membership: ServiceDeps["membership"]) {
    this.localChannel = localChannel;
    this.#membership = membership;
  }

  /**
   * The index of the key's home member, which handles its requests and alone caches it. This member's own index if the
   * home member is unknown.
   */
  homeOf({ namespace, hash }: { readonly namespace: NamespaceId } & Pick<Key, "hash">): number {
    const { localChannel } = this;
    const layout = this.#membership.layout();
    const entry = layout?.namespaceById(namespace);
    if (layout === undefined || entry === undefined) return localChannel.index;
    const partition = partitionOf(hash, layout.partitions);
    // A new member finds its machine through the first one.
    const member =
      layout.member(localChannel.nodeId) ??
      layout.member(localChannel.nodeIdOf(0) ?? localChannel.nodeId);
    if (member === undefined) return localChannel.index;
    return localChannel.indexOf(layout.memberFor(member.id, entry.policy, partition)) ?? ABSENT;
  }

  isHome(key: Key): boolean {
    return this.homeOf(key) === this.localChannel.index;
  }

  collect(): readonly Metric[] {
    return countMetrics(COUNTS, this.counts);
  }
}
