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

/** A list has no key. */
interface Asked {
  readonly namespace: NamespaceEntry;
  readonly key?: Key;
}

/** Names the owners whose outdated databases have gaps in the request's namespace, as far as gossip has told. */
export function withOutdated(
  { membership }: Needs<"membership">,
  failure: MissedQuorum,
  { namespace: { policy }, key }: Asked,
): MissedQuorum {
  const layout = membership.layout();
  const owners = layout && key && routeOf(layout, key)?.owners.all;
  const outdated = membership
    .members()
    .filter(({ report }) => report?.process?.outdated?.policies.includes(policy))
    .map(({ id }) => id)
    .filter((id) => owners?.includes(id) ?? true);
  return outdated.length === 0 ? failure : { ...failure, outdated };
}

/** Names the gaps, or the members that a restore waits for, when a get or a list fails. */
export function withGaps(
  r: Needs<"gaps" | "membership">,
  missed: MissedQuorum,
  asked: Asked,
): MissedQuorum {
  const { gaps, membership } = r;
  const { policy } = asked.namespace;
  const { key } = asked;
  const failure = withOutdated(r, missed, asked);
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
