/** Applies a reap round's decision on one owner: deletes the record if it is unchanged, or compacts its context. */

import { ledgerSweep } from "../../core/atomic/sweep.ts";
import type { ActorId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { REAP_KEYS_MAX } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { compacted } from "../../core/records/compaction.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import { within } from "../../env/worker.ts";
import { routeOf } from "../routing/route.ts";
import type { Horizon, Horizons } from "./horizons.ts";
import { type Judge, judge } from "./reap-judge.ts";
import type { ReapItem, ReapMessage } from "./reap-messages.ts";

/** The most value bytes of one round. A commit, which blocks the thread, may remove half as much again. */
export const REMOVED_BYTES_MAX = 8 * 1024 * 1024;
/** The keys of a commit while reaping is outpaced. It is large because few commits may wait for an fsync. */
const OUTPACED_COMMIT_KEYS = 2_048;

export interface Reaping extends Judge {
  readonly horizons: Horizons;
  /** Contexts with more entries are compacted. */
  readonly contextEntriesMax: number;
  readonly roundKeys: number;
}

/** At most REAP_KEYS_MAX records to which all members have agreed. */
interface Decision extends Pick<ReapMessage, "items" | "actors"> {
  readonly layout: ActiveLayout;
  /** The agreement has grown too old, or the layout has changed. */
  readonly isVoid: () => boolean;
}

type Queued = Decision & PromiseWithResolvers<readonly boolean[]> & { readonly latestMs: number };

/** Queues the decisions of all nodes' rounds, so that applying them keeps to the share of housekeeping. */
export class Removals {
  readonly #reaping: Reaping;
  readonly #queue: Queued[] = [];

  constructor(reaping: Reaping) {
    this.#reaping = reaping;
  }

  /** Returns which items were done. From `latestMs` on, it no longer waits for a turn. @throws DiskFullError */
  async apply(decision: Decision, latestMs: number): Promise<readonly boolean[]> {
    await this.#reaping.r.store.readAhead.rows(decision.items, "remove", ({ key }) => key);
    const queued: Queued = { ...decision, latestMs, ...Promise.withResolvers() };
    if (this.#queue.push(queued) === 1) void this.#next(queued);
    return queued.promise;
  }

  async #next({ latestMs }: Queued): Promise<void> {
    const { env, scheduler, store } = this.#reaping.r;
    await within(env.clock, latestMs - env.clock.monotonicMs(), scheduler.turn("reaper"));
    const keysMax = scheduler.isOutpaced ? OUTPACED_COMMIT_KEYS : REAP_KEYS_MAX;
    try {
      const { done, durable } = await store.whenMayCommit(() =>
        scheduler.timed("reaper", () => reapHere(this.#reaping, this.#queue, keysMax)),
      );
      for (const each of done) this.#queue.shift()?.resolve(durable.then(() => each));
    } catch (error) {
      this.#queue.shift()?.reject(error);
    }
    if (this.#queue[0]) void this.#next(this.#queue[0]);
  }
}

/**
 * Applies the first decision, and as many more as fit into a step. Judges each record again, then raises the horizons
 * and removes the agreed rows in one commit. It is synchronous, so no merge can come between the judgement and the
 * removal. Returns which items were done, which must not be reported before `durable`.
 * REQUIRES RecordStore.mayCommit. @throws DiskFullError
 */
function reapHere(
  reaping: Reaping,
  decisions: readonly Decision[],
  keysMax: number,
): { readonly done: readonly boolean[][]; readonly durable: Promise<unknown> } {
  const { store, counters } = reaping.r;
  const applied: (readonly ReapItem[])[] = [];
  const horizons: Horizon[] = [];
  const reaped: Readonly<{ item: ReapItem; key: Key; sequence: number }>[] = [];
  const compactions = new Map<ReapItem, ReadonlySet<ActorId>>();
  let bytes = 0;
  for (const { layout, items, actors, isVoid } of decisions) {
    if (horizons.length + items.length > keysMax || bytes >= REMOVED_BYTES_MAX / 2) break;
    applied.push(items);
    for (const item of isVoid() ? [] : items) {
      const route = routeOf(layout, item.key);
      if (route === undefined || judge(reaping, layout, item) !== "agreed") continue;
      const stored = store.read(item.key);
      if (stored.state !== "record") continue;
      bytes += valueBytesOf(stored.record);
      horizons.push({ policy: route.policy, partition: route.partition, stamp: item.stamp });
      if (item.act === "compact") compactions.set(item, actors);
      else reaped.push({ item, key: item.key, sequence: stored.sequence });
    }
  }
  const removed = reaping.quiet.reaping(reaped, () =>
    reaping.horizons.raiseWith(horizons, (values) => store.remove(reaped, values)),
  );
  const doneItems = new Set(reaped.filter((_, at) => removed[at]).map(({ item }) => item));
  counters.tombstonesReaped += doneItems.size;
  const sequences: number[] = [];
  for (const [item, actors] of compactions) {
    const stored = store.read(item.key);
    // Two decisions may name one key, and only the row that was judged may be compacted.
    if (stored.state !== "record" || sequences.includes(stored.sequence)) continue;
    const shorter = compacted(stored.record, actors, reaping.contextEntriesMax);
    if (shorter === stored.record) continue;
    // The `minted` note stays valid: this node's own actor is in use, so compaction keeps its entry.
    sequences.push(store.write(item.key, shorter, stored.minted));
    doneItems.add(item);
    counters.contextsCompacted++;
  }
  const done = applied.map((items) => items.map((item) => doneItems.has(item)));
  return { done, durable: store.whenAllDurable(sequences) };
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
