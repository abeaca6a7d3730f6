/**
 * Counts the keys at the beginning of a range (docs/internals/counting.md). The owners that a list would scan send a
 * number and a digest for each shard. Where they agree, the number stands. The other shards are listed.
 */

import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import { equalBytes, keyAfter } from "../../core/base/bytes.ts";
import type { PartitionId } from "../../core/base/ids.ts";
import { partitionOf } from "../../core/base/key.ts";
import { LIST_LIMIT_MAX } from "../../core/base/limits.ts";
import type { Session } from "../../core/records/session.ts";
import type { ShardTally } from "../messages/tally-message.ts";
import type { CountOutcome, CountRequest } from "../replica/requests.ts";
import { gatherTallies, type NodeTally } from "./gather-tallies.ts";
import { type ListDeps, listKeys, mayUseOne, scopeOf } from "./list.ts";
import { type ListScope, partitionsOf } from "./list-cover.ts";
import { listFailure } from "./list-failure.ts";
import type { Get } from "./list-page.ts";

export async function countKeys(
  r: ListDeps,
  request: CountRequest,
  get: Get,
): Promise<CountOutcome> {
  const deadlineMs = r.env.clock.monotonicMs() + request.timeoutMs;
  const list = (part: ListedPart, untilMs: number): Promise<CountOutcome> =>
    countByLists(r, { ...request, ...part }, get, untilMs, deadlineMs);
  const onePage = (): Promise<CountOutcome> => list({ end: request.end }, 0);
  const scope = tallyScopeOf(r, request);
  if (scope === null) return await onePage();
  const gathered = await gatherTallies(r, scope, request, deadlineMs);
  if (gathered.status === "uneven") return await onePage();
  if (gathered.status === "not-covered") {
    // A node with a newer layout has refused, and sent that layout.
    if (r.membership.layout() !== scope.layout) return await onePage();
    return listFailure(r, scope, gathered.outcomes, mayUseOne(request));
  }
  const { lastKey } = gathered;
  const { agreed, disputed } = compare(scope, gathered.tallies, request.session);
  if (disputed.length === 0) return { status: "ok", count: agreed, lastKey };
  // A list of some shards is of no use unless it reaches the end of the tallies. So it leaves time for another.
  const untilMs = (r.env.clock.monotonicMs() * 3 + deadlineMs) / 4;
  const end = lastKey === null ? request.end : keyAfter(lastKey);
  const isMost = 2 * disputed.length > partitionsOf(scope).length;
  const shards = isMost ? undefined : maskOf(disputed, scope.layout.partitions);
  const listed = await list({ end, shards }, untilMs);
  if (listed.status !== "ok") return listed;
  if (isMost) return { ...listed, lastKey: listed.lastKey ?? lastKey };
  if (listed.lastKey !== null) return await onePage();
  return { status: "ok", count: agreed + listed.count, lastKey };
}

/** Null if only a list can count, or can say why there is nothing to count. */
function tallyScopeOf(r: ListDeps, request: CountRequest): ListScope | null {
  const layout = r.membership.layout();
  if (layout === undefined || !layout.document.formed) return null;
  if (!hasClusterVersion(r.membership, 9)) return null;
  if (layout.namespaceById(request.namespace.id) === undefined) return null;
  // The session may have seen any key on less than a majority.
  const evictions = request.session?.evictions;
  if (evictions?.owner !== undefined || evictions?.any !== undefined) return null;
  return scopeOf(r, layout, request);
}

/** The live keys of the shards that the tallies decide, and the other shards. REQUIRES: they cover the scope. */
function compare(
  scope: ListScope,
  tallies: readonly NodeTally[],
  session: Session | null,
): { readonly agreed: number; readonly disputed: readonly PartitionId[] } {
  const { layout, policy } = scope;
  const seen = new Set(session?.entries.map(({ hash }) => partitionOf(hash, layout.partitions)));
  const byNode = new Map(
    tallies.map(({ node, shards }) => [node, new Map(shards.map((one) => [one.partition, one]))]),
  );
  const disputed: PartitionId[] = [];
  let agreed = 0;
  for (const partition of partitionsOf(scope)) {
    // Any other node's rows are orphaned, or not yet complete.
    const owners = layout.owners(policy, partition).reads.filter((node) => byNode.has(node));
    const shown = owners.map((node) => byNode.get(node)?.get(partition));
    if (seen.has(partition) || !shown.every((one) => areEqual(one, shown[0]))) {
      disputed.push(partition);
    } else agreed += shown[0]?.live ?? 0;
  }
  return { agreed, disputed };
}

/** Undefined stands for a shard without a value. A tally without a digest does not even equal itself. */
function areEqual(a: ShardTally | undefined, b: ShardTally | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return a.digest !== null && b.digest !== null && equalBytes(a.digest, b.digest);
}

function maskOf(chosen: readonly PartitionId[], partitions: number): Uint8Array {
  const mask = new Uint8Array(partitions);
  for (const partition of chosen) mask[partition] = 1;
  return mask;
}

interface ListedPart {
  readonly end: Uint8Array | null;
  readonly shards?: Uint8Array | undefined;
}

/** Counts one page of a list, and further ones as long as it is before `untilMs`. */
async function countByLists(
  r: ListDeps,
  request: CountRequest & ListedPart,
  get: Get,
  untilMs: number,
  deadlineMs: number,
): Promise<CountOutcome> {
  const { clock } = r.env;
  let { start } = request;
  let count = 0;
  for (;;) {
    const timeoutMs = Math.max(1, deadlineMs - clock.monotonicMs());
    const terms = { start, reverse: false, limit: LIST_LIMIT_MAX, timeoutMs };
    const page = await listKeys(r, { ...request, ...terms }, get);
    if (page.status !== "ok") return page;
    const { lastKey } = page;
    count += page.keys.length;
    if (lastKey === null || clock.monotonicMs() >= untilMs) return { status: "ok", count, lastKey };
    start = keyAfter(lastKey);
  }
}
