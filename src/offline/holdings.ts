/** Works out which shards a backup holds. It reads only meta rows that every release has written. */

import { decodeLayout } from "../cluster/layout/layout-codec.ts";
import { DOCUMENT } from "../cluster/layout/layout-store.ts";
import type { NodeId } from "../core/base/ids.ts";
import { orNull } from "../core/base/or-null.ts";
import { compileLayout } from "../core/layout/active-layout.ts";
import type { LayoutDocument } from "../core/layout/layout.ts";
import { unionOfShards } from "../core/layout/shard-list.ts";
import { isAtRest } from "../core/rebalance/plan.ts";
import { copiedRound } from "../replication/replica/new-shards.ts";
import { OUTDATED_META, outdatedGapsIn } from "../replication/replica/outdated-mark.ts";
import {
  CHECKING_META,
  encodeShards,
  GAPS_META,
  LACKING_META,
  unconfirmedIn,
} from "../replication/replica/restore-gaps.ts";
import { ShardSet, shardsOf } from "../replication/replica/shard-set.ts";
import { isOnlyCopy } from "../replication/routing/held-elsewhere.ts";
import { REBUILDING_META } from "../storage/contract/meta-names.ts";
import type { BackupMeta, Holdings } from "../storage/directory/manifest.ts";

/** Undefined if the node had not joined a cluster, or its layout is unreadable: the rows are still worth saving. */
export function holdingsOf(meta: BackupMeta, node: NodeId): Holdings | undefined {
  return examine(meta, node)?.holdings;
}

/** Whether the node is the sole owner of any shard. True if its layout is unreadable. */
export function holdsOnlyCopy(meta: BackupMeta, node: NodeId): boolean {
  const stored = meta.get(DOCUMENT);
  if (stored === undefined) return false;
  const document = orNull(() => decodeLayout(stored));
  return document === null || isOnlyCopy(compileLayout(document), node);
}

/**
 * The meta rows from which a restored node tells what its backup lacked; null deletes a row.
 *
 * @param cluster what becomes of the other nodes: they keep `running`, are `restored` too, or are left out (`none`).
 */
export function holdingsMeta(
  meta: BackupMeta,
  node: NodeId,
  cluster: "running" | "restored" | "none",
): ReadonlyMap<string, Uint8Array | null> {
  const lacking = examine(meta, node)?.lacking;
  const rows = new Map([[LACKING_META, lacking === undefined ? null : encodeShards(lacking)]]);
  if (cluster === "running") return rows;
  rows.set(GAPS_META, null);
  rows.set(OUTDATED_META, null);
  rows.set(CHECKING_META, cluster === "restored" ? new Uint8Array([1]) : null);
  return rows;
}

/** `lacking` leaves out placement policies that were created after the backup, like any other later write. */
function examine(
  meta: BackupMeta,
  node: NodeId,
): { readonly holdings: Holdings; readonly lacking: ShardSet } | undefined {
  const stored = meta.get(DOCUMENT);
  const document = stored === undefined ? null : orNull(() => decodeLayout(stored));
  if (document === null) return undefined;
  const layout = compileLayout(document);
  const hasCopied = document.change?.round?.id === copiedRound(meta);
  const unconfirmed = meta.get(REBUILDING_META) === undefined ? unconfirmedIn(meta) : null;
  const outdated = outdatedGapsIn(meta, layout, node);
  const held = new ShardSet();
  const incomplete = new ShardSet();
  const lacking = new ShardSet();
  const onMachine = machineMembersOf(document, node);
  const ownedByMachine = new ShardSet();
  for (const [policy, partition] of shardsOf(layout)) {
    const { writes, all } = layout.owners(policy, partition);
    const isOwner = all.includes(node);
    const hasArrived = writes[0].includes(node) || (isOwner && hasCopied);
    const isGap = unconfirmed?.has(policy, partition) !== false || outdated.has(policy, partition);
    const isHeld = hasArrived && !isGap;
    (isHeld ? held : lacking).add(policy, partition, layout.partitions);
    if (isOwner && !isHeld) incomplete.add(policy, partition, layout.partitions);
    if (all.some((owner) => onMachine.has(owner)))
      ownedByMachine.add(policy, partition, layout.partitions);
  }
  const holdings: Holdings = {
    layoutVersion: layout.version,
    isRebalancing: !isAtRest(document) || (document.change?.round ?? null) !== null,
    members: document.members.filter(({ role }) => role === "storage").map(({ id }) => id),
    shards: held.size + lacking.size,
    held: held.list(),
    incomplete: incomplete.list(),
    ...(onMachine.size > 0 && { ownedByMachine: ownedByMachine.list() }),
  };
  return { holdings, lacking };
}

/** The members of the node's machine, itself included. Empty unless it is in the layout, and runs with `--cores`. */
function machineMembersOf({ members }: LayoutDocument, node: NodeId): ReadonlySet<NodeId> {
  const supervised = members.filter(({ cores }) => cores !== undefined);
  const self = supervised.find(({ id }) => id === node);
  if (self === undefined) return new Set();
  return new Set(supervised.filter(({ machine }) => machine === self.machine).map(({ id }) => id));
}

/**
 * What the backups of a machine's members hold together. A member that has lost its directory has a new id and owns
 * nothing, so its own backup misses nothing. Only the others know the shards of its earlier id, which are incomplete
 * here like those of a member that is rebuilding. Undefined if no member has a layout.
 */
export function machineHoldings(members: readonly Holdings[]): Holdings | undefined {
  const [newest] = members.toSorted((a, b) => b.layoutVersion - a.layoutVersion);
  if (newest === undefined) return undefined;
  const held = members.map((member) => member.held);
  const owned = members.map((member) => member.ownedByMachine ?? member.incomplete);
  return {
    layoutVersion: newest.layoutVersion,
    isRebalancing: members.some(({ isRebalancing }) => isRebalancing),
    members: newest.members,
    shards: newest.shards,
    held: unionOfShards(held),
    incomplete: unionOfShards(owned, held),
  };
}
