/** Applies a reap round's decision on one owner: deletes the record if it is unchanged, or compacts its context. */

import { ledgerSweep } from "../../core/atomic/sweep.ts";
import type { ActorId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { compacted } from "../../core/records/compaction.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { PlacedRow, RecordStore } from "../../storage/contract/record-store.ts";
import { keyOf } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import type { Horizon, Horizons } from "./horizons.ts";
import { type Judge, judge } from "./reap-judge.ts";
import type { ReapItem } from "./reap-messages.ts";

/** The most value bytes that one step removes. A step blocks the thread. */
export const REMOVED_BYTES_MAX = 8 * 1024 * 1024;

export interface Reaping extends Judge {
  readonly horizons: Horizons;
  /** Contexts with more entries are compacted. */
  readonly contextEntriesMax: number;
}

/**
 * Judges each record again, then raises the horizons and removes the agreed rows in one commit. It is synchronous, so
 * no merge can come between the judgement and the removal. Returns which items were done, and the sequences that must
 * be durable before that is reported. REQUIRES RecordStore.mayCommit. @throws DiskFullError
 */
export function reapHere(
  reaping: Reaping,
  layout: ActiveLayout,
  items: readonly ReapItem[],
  actors: ReadonlySet<ActorId>,
): { readonly done: readonly boolean[]; readonly sequences: readonly number[] } {
  const { store, counters } = reaping.r;
  const done = items.map(() => false);
  const sequences: number[] = [];
  const horizons: Horizon[] = [];
  const reaped: { readonly at: number; readonly key: Key; readonly sequence: number }[] = [];
  const compactedAt: number[] = [];
  for (const [at, item] of items.entries()) {
    const route = routeOf(layout, item.key);
    if (route === undefined || judge(reaping, layout, item) !== "agreed") continue;
    const stored = store.read(item.key);
    if (stored.state !== "record") continue;
    horizons.push({ policy: route.policy, partition: route.partition, stamp: item.stamp });
    if (item.act === "compact") compactedAt.push(at);
    else reaped.push({ at, key: item.key, sequence: stored.sequence });
  }
  const removed = reaping.quiet.reaping(
    reaped.map(({ key }) => key),
    () => reaping.horizons.raiseWith(horizons, (values) => store.remove(reaped, values)),
  );
  for (const [i, { at }] of reaped.entries()) {
    done[at] = removed[i] === true;
    if (done[at]) counters.tombstonesReaped++;
  }
  for (const at of compactedAt) {
    const key = (items[at] as ReapItem).key;
    const stored = store.read(key);
    if (stored.state !== "record") continue;
    const shorter = compacted(stored.record, actors, reaping.contextEntriesMax);
    if (shorter === stored.record) continue;
    // The `minted` note stays valid: this node's own actor is in use, so compaction keeps its entry.
    sequences.push(store.write(key, shorter, stored.minted));
    done[at] = true;
    counters.contextsCompacted++;
  }
  return { done, sequences };
}

/**
 * Removes the expired ledger of an atomic key from this owner's row. True if it did. REQUIRES: the row is quiet, so
 * that a fast clock cannot cut the life of a receipt short.
 */
export function sweepLedger({ r }: Reaping, layout: ActiveLayout, key: Key): boolean {
  // The merge must not overwrite a row whose values are damaged.
  const stored = r.store.read(key);
  const sweep = stored.state === "record" && ledgerSweep(stored.record, r.clock.nowForReapingMs());
  if (!sweep) return false;
  const owners = routeOf(layout, key)?.owners.all ?? [];
  // The sweep spreads to the other owners, so this node's clock alone must not decide it.
  const time = owners.includes(r.self) ? r.time.now(owners) : null;
  if (time === null || ledgerSweep(stored.record, time.passedMs) === null) return false;
  try {
    return r.replica.merge(key, sweep).changed;
  } catch (error) {
    // The walk must go on, because reaping frees space.
    if (error instanceof DiskFullError) return false;
    throw error;
  }
}

export function valueBytesOf({ siblings }: CausalRecord): number {
  return siblings.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
}

/**
 * Removes rows of a deleted namespace. They cannot be read any more, so no agreement is needed. Returns false if they
 * exceed one step's budget, or must wait for an fsync. @throws DiskFullError
 */
export function removeGone({ r, quiet }: Reaping, rows: readonly PlacedRow[]): boolean {
  const gone: { readonly key: Key; readonly sequence: number }[] = [];
  let bytes = 0;
  for (const row of rows) {
    const key = keyOf(r, row.namespace, row.keyBytes);
    if (key === null) continue;
    if (row.state === "unknown") {
      if (!discardIfUnreadable(r.store, key)) return false;
      continue;
    }
    // Removing a row reads it in full.
    bytes += valueBytesOf(decodeHead(row.head));
    if (bytes > REMOVED_BYTES_MAX && gone.length > 0) break;
    gone.push({ key, sequence: row.sequence });
  }
  if (gone.length === 0) return true;
  if (!r.store.mayCommit) return false;
  const removed = quiet.reaping(
    gone.map(({ key }) => key),
    () => r.store.remove(gone),
  );
  // The value of a row may be damaged although its head is not.
  for (const [i, { key }] of gone.entries()) {
    if (removed[i] !== true && !discardIfUnreadable(r.store, key)) return false;
  }
  return bytes <= REMOVED_BYTES_MAX;
}

/** False if the row must wait for an fsync. */
function discardIfUnreadable(store: RecordStore, key: Key): boolean {
  if (store.read(key).state !== "unknown") return true;
  if (!store.mayCommit) return false;
  store.discard(key);
  return true;
}
