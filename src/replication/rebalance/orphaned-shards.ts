/** Finds the shards in which this node has rows that it does not own. It reads the Merkle trees, and scans nothing. */
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import { keyOf } from "../replica/rows.ts";
import { shardsOf } from "../replica/shard-set.ts";
import { routeOf } from "../routing/route.ts";
import type { TransferParts } from "../transfer/transfer-parts.ts";

/** A shard whose Merkle tree is not built yet may be missing from the result. */
export function orphanedShards(parts: TransferParts, layout: ActiveLayout): readonly Shard[] {
  const { r, trees } = parts;
  const others: Shard[] = [];
  let ownsAny = false;
  for (const [policy, partition] of shardsOf(layout)) {
    if (layout.owners(policy, partition).all.includes(r.self)) ownsAny = true;
    else others.push({ policy, partition });
  }
  const damaged = damagedShards(parts, layout);
  const shards = others.filter(({ policy, partition }) => {
    if (!trees.isBuilt(partition)) return false;
    return !isZero(trees, policy, partition) || damaged.has(`${policy}/${partition}`);
  });
  // A leaving node must find its last rows even if the Merkle trees do not show them.
  const mustScan = !ownsAny && shards.length === 0 && r.store.usage().rows > 0;
  return mustScan ? others : shards;
}

/** The rows in that many shards, assuming that all non-empty shards of this node have the same size. */
export function estimateRows(
  { r, trees }: TransferParts,
  layout: ActiveLayout,
  shards: number,
): number {
  let nonEmpty = 0;
  for (const [policy, partition] of shardsOf(layout)) {
    if (trees.isBuilt(partition) && !isZero(trees, policy, partition)) nonEmpty++;
  }
  return Math.round((shards / Math.max(1, shards, nonEmpty)) * r.store.usage().rows);
}

/** Shards with unreadable rows, which no Merkle tree covers, as `policy/partition`. */
function damagedShards({ r, trees }: TransferParts, layout: ActiveLayout): ReadonlySet<string> {
  const shards = new Set<string>();
  for (const { namespace, keyBytes, partition } of trees.leftOut) {
    const key = keyOf(r, namespace, keyBytes);
    const route = key === null ? undefined : routeOf(layout, key);
    // If the key or the ring position itself is corrupt, the row's shard is unknown.
    if (route?.partition === partition) shards.add(`${route.policy}/${partition}`);
  }
  return shards;
}

function isZero(trees: Trees, policy: string, partition: number): boolean {
  const { w0, w1, w2, w3 } = trees.root(policy, partition);
  return (w0 | w1 | w2 | w3) === 0;
}
