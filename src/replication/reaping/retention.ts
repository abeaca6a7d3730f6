/**
 * Keeps a dead row long enough for every watcher to learn of it (rule 16 of docs/internals/watch.md). The grace period
 * counts from the write, so a delete that has waited a day in a hint would be reaped minutes after it arrives. A watch
 * can be resumed for a third of the grace period. So an owner must have held the row for half of it, and the shard must
 * have had the same read owners for as long: a watcher need not have heard the next owners during a long move.
 */

import type { PartitionId } from "../../core/base/ids.ts";
import { QUIET_LIVES } from "../../core/base/limits.ts";
import { decodeU64s, encodeU64s } from "../../core/encoding/big-endian.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { isSameSet } from "../../core/layout/shard-owners.ts";
import { QuietRows, type Sample } from "../../core/records/quiet.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Needs } from "../replica/context.ts";
import type { Route } from "../routing/route.ts";

/** Big-endian numbers of 8 bytes, as in docs/internals/storage-format.md. */
const RETENTION_META = "reap-retention";
const NUMBER_BYTES = 8;

type Deps = Needs<"clock" | "env" | "lifeMs" | "membership" | "store">;

/** Times are wall times, because they must outlast restarts. One wrong clock does no harm: every owner must agree. */
export class Retention {
  readonly #r: Deps;
  readonly #heldMs: number;
  readonly #rows: QuietRows;
  /** When the read owners of a shard were seen to change, for changes since this start. */
  readonly #shardChangedMs = new Map<string, number>();
  /** The same for all other shards. */
  #earlierMs: number;
  #layout: ActiveLayout | null = null;
  /** What the database has; null if nothing is known of earlier starts. */
  #stored: { readonly moved: number; readonly sequence: number } | null = null;
  #storedAtMs: number;

  constructor(r: Deps, graceMs: number) {
    const [moved, changedMs = 0, ...flat] = decodeNumbers(r.store.meta.get(RETENTION_META));
    const samples: Sample[] = [];
    for (let at = 0; at + 1 < flat.length; at += 2) {
      samples.push({ atMs: flat[at] as number, sequence: flat[at + 1] as number });
    }
    this.#r = r;
    this.#heldMs = graceMs / 2;
    this.#rows = new QuietRows(this.#heldMs, samples);
    this.#earlierMs = changedMs;
    if (moved !== undefined) this.#stored = { moved, sequence: samples.at(-1)?.sequence ?? 0 };
    this.#storedAtMs = r.env.clock.monotonicMs();
  }

  /** Whether the row with this sequence has been here, and its shard in place, for half of the grace period. */
  hasHeld({ layout, policy, partition }: Route, sequence: number): boolean {
    this.#follow(layout);
    const nowMs = this.#r.clock.nowForReapingMs();
    const changedMs = this.#shardChangedMs.get(shardName(policy, partition)) ?? this.#earlierMs;
    if (nowMs - changedMs < this.#heldMs) return false;
    return sequence <= this.#rows.quietUpTo(nowMs);
  }

  /** Call periodically. */
  sample(): void {
    const { env, lifeMs, membership, store } = this.#r;
    const layout = membership.layout();
    if (layout === undefined) return;
    this.#follow(layout);
    const nowMs = this.#nowMs();
    // What a clock has noted while it was ahead would otherwise block reaping until that time.
    this.#rows.lowerTo(nowMs);
    this.#earlierMs = Math.min(this.#earlierMs, nowMs);
    for (const [shard, atMs] of this.#shardChangedMs) {
      if (atMs > nowMs) this.#shardChangedMs.set(shard, nowMs);
    }
    // A sequence that is not durable may be issued again after a restart.
    this.#rows.sample(nowMs, store.lastDurable());
    // A process that ends sooner cannot agree to any reaping either.
    if (env.clock.monotonicMs() - this.#storedAtMs >= QUIET_LIVES * lifeMs) this.#store(layout);
  }

  /** Notes the shards whose read owners differ from those of the previous layout. */
  #follow(layout: ActiveLayout): void {
    const before = this.#layout;
    if (before === layout) return;
    this.#layout = layout;
    if (before === null || before.partitions !== layout.partitions) {
      // Which shards have moved while this node was down is unknown.
      if (before !== null || layout.moved !== this.#stored?.moved) this.#earlierMs = this.#nowMs();
      return;
    }
    for (const policy of Object.keys(layout.document.policies)) {
      if (before.document.policies[policy] === undefined) continue;
      for (let p = 0 as PartitionId; p < layout.partitions; p++) {
        if (isSameSet(before.owners(policy, p).reads, layout.owners(policy, p).reads)) continue;
        this.#shardChangedMs.set(shardName(policy, p), this.#nowMs());
      }
    }
  }

  #store({ moved }: ActiveLayout): void {
    const { samples } = this.#rows;
    const sequence = samples.at(-1)?.sequence ?? 0;
    if (this.#stored?.moved === moved && this.#stored.sequence === sequence) return;
    let changedMs = this.#earlierMs;
    for (const atMs of this.#shardChangedMs.values()) changedMs = Math.max(changedMs, atMs);
    const flat = samples.flatMap((sample) => [sample.atMs, sample.sequence]);
    this.#storedAtMs = this.#r.env.clock.monotonicMs();
    try {
      this.#r.store.meta.set(RETENTION_META, encodeU64s([moved, changedMs, ...flat]));
      this.#stored = { moved, sequence };
    } catch (error) {
      // Reaping must go on, because it frees space. Only a restart loses the newest samples.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  /** Rounded down: samples are dropped by this time, so it must not be ahead of the one that judges them. */
  #nowMs(): number {
    return Math.max(0, Math.floor(this.#r.clock.nowForExpiryMs()));
  }
}

function shardName(policy: string, partition: PartitionId): string {
  return `${partition}/${policy}`;
}

/** Empty for a missing or malformed entry, so that all rows count as new. */
function decodeNumbers(bytes: Uint8Array | undefined): number[] {
  if (bytes === undefined || bytes.length % (2 * NUMBER_BYTES) !== 0) return [];
  return decodeU64s(bytes, bytes.length / NUMBER_BYTES);
}
