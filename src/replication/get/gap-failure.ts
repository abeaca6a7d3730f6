import type { Key } from "../../core/base/key.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import { shardListText } from "../../core/layout/shard-list.ts";
import type { Needs } from "../replica/context.ts";
import type { Failure } from "../replica/requests.ts";
import { routeOf } from "../routing/route.ts";

type MissedQuorum = Extract<Failure, { readonly status: "quorum-not-reached" }>;

export function isMissedQuorum(outcome: { readonly status: string }): outcome is MissedQuorum {
  return outcome.status === "quorum-not-reached";
}

/** Names the gaps of a restore, or the members that it waits for, when a get or (without a key) a list fails. */
export function withGaps(
  { gaps, membership }: Needs<"gaps" | "membership">,
  failure: MissedQuorum,
  { namespace: { policy }, key }: { readonly namespace: NamespaceEntry; readonly key?: Key },
): MissedQuorum {
  const layout = membership.layout();
  const other = gaps.waitsFor.length === 0 ? failure : { ...failure, waitsFor: gaps.waitsFor };
  if (layout === undefined || !gaps.shards.hasPolicy(policy)) return other;
  if (key === undefined) {
    const partitions = { [policy]: gaps.shards.list().partitions[policy] ?? "" };
    return { ...failure, gaps: shardListText({ partitions }) };
  }
  const partition = routeOf(layout, key)?.partition;
  const isGap = partition !== undefined && gaps.shards.has(policy, partition);
  return isGap ? { ...failure, gaps: `${policy}/${partition}` } : other;
}
