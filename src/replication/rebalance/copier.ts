/**
 * Copies the shards that this node will own after a rebalance round. A shard is copied once this node holds all rows
 * from enough current owners to intersect every majority, so no acknowledged write is missing. A node that remains an
 * owner gives the same proof and counts itself. Only copies that began in the current round count.
 */
import {
  COMPARE_COST,
  type Obstacle,
  obstacle,
  type RebalanceWork,
} from "../../cluster/rebalance/work.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { blockOf } from "../../core/layout/consistency.ts";
import type { RebalanceRound } from "../../core/layout/layout.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { Needs, SyncHorizons } from "../replica/context.ts";
import { allEnded } from "../transfer/all-ended.ts";
import { BulkPull } from "../transfer/bulk-pull.ts";
import { copyShards, inParallelBatches, keepsLastCopy } from "../transfer/shard-copy.ts";
import type { TransferParts } from "../transfer/transfer-parts.ts";

type Deps = Needs<"env" | "may" | "membership" | "newShards" | "rebuild" | "region" | "self">;

/** How often to poll for a new layout while there is nothing to copy. */
const IDLE_MS = 200;
const AFTER_FAILURE_MS = 500;
const FULL_PAUSE_MS = 10_000;

/** The shortest interval over which throughput is measured. */
const RATE_MS = 1_000;

export type CopierView = Omit<
  RebalanceWork,
  "deliveredUnder" | "holdsNothing" | "orphanedRows" | "rowsHeld"
>;

interface ShardToCopy extends Shard {
  /** Current owners whose rows have all been copied in this round. */
  readonly copiedFrom: Set<NodeId>;
  /** Its weight in the progress of the round, and how much of it is done, from 0 to 1. */
  readonly cost: number;
  done: number;
  /** The share that a pass in key order has brought. */
  pulled: number;
}

interface Progress {
  readonly round: number;
  readonly shards: number;
  /** The cost of all shards. */
  readonly cost: number;
  /** Shards that are not fully copied yet. */
  readonly left: Set<ShardToCopy>;
  /** Current owners that the remaining shards still wait for. */
  readonly waitsFor: Set<NodeId>;
  /** The last failure of each source. */
  readonly failures: Map<NodeId, Obstacle>;
  /** Why the last pass left shards behind. Empty again as soon as one of them advances. */
  obstacles: readonly Obstacle[];
  bulk?: BulkPull<ShardToCopy>;
  readonly rowsBefore: number;
  readonly bytesBefore: number;
}

export class Copier implements Worker {
  readonly name = "copier";
  readonly #r: Deps;
  readonly #parts: TransferParts;
  readonly #syncHorizons: SyncHorizons;
  #progress: Progress | null = null;
  #rate = { sinceMs: 0, bytes: 0, perSecond: 0 };

  constructor(parts: TransferParts, syncHorizons: SyncHorizons) {
    this.#r = parts.r;
    this.#parts = parts;
    this.#syncHorizons = syncHorizons;
  }

  view(): CopierView {
    const { rebuild, newShards } = this.#r;
    const { rowsReceived, bytesReceived } = this.#parts.figures;
    const progress = this.#progress?.round === this.#round()?.id ? this.#progress : null;
    return {
      copied: rebuild.any ? 0 : newShards.copied,
      shardsToCopy: progress?.shards ?? 0,
      shardsCopied: progress === null ? 0 : progress.shards - progress.left.size,
      shareCopied: progress === null ? 0 : shareCopied(progress),
      obstacles: progress?.obstacles ?? [],
      keysCopied: progress === null ? 0 : rowsReceived - progress.rowsBefore,
      bytesCopied: progress === null ? 0 : bytesReceived - progress.bytesBefore,
      bytesPerSecond: this.#measure(bytesReceived),
      waitsFor: [...(progress?.waitsFor ?? [])].sort(),
    };
  }

  #measure(bytes: number): number {
    const nowMs = this.#r.env.clock.monotonicMs();
    const lastedMs = nowMs - this.#rate.sinceMs;
    if (lastedMs >= RATE_MS) {
      const perSecond = ((bytes - this.#rate.bytes) * 1_000) / lastedMs;
      this.#rate = { sinceMs: nowMs, bytes, perSecond };
    }
    return this.#rate.perSecond;
  }

  /** Tries each remaining shard once. A step lasts as long as the copying does. */
  async step(): Promise<number> {
    const { rebuild, newShards, may } = this.#r;
    const round = this.#round();
    // A rebuilding node must first recover its own data (recovery/recovery.ts). Its earlier progress is lost too.
    if (round === null || rebuild.any) this.#progress = null;
    if (round === null || rebuild.any || !may.showRows || newShards.copied === round.id)
      return IDLE_MS;
    const progress = this.#progressOf(round);
    try {
      await this.#pullInBulk(progress);
      await this.#copyAll(progress);
      // Meanwhile the layout may have changed, or this database may have turned out to be a stale copy.
      const isOver = this.#round()?.id !== round.id || rebuild.any;
      if (isOver) return 0;
      if (progress.left.size > 0) return AFTER_FAILURE_MS;
      newShards.haveCopied(round.id);
      return IDLE_MS;
    } catch (error) {
      const isFull = error instanceof DiskFullError;
      progress.obstacles = [
        isFull ? obstacle("disk-full") : obstacle("error", null, String(error)),
      ];
      if (!isFull) throw error;
      this.#r.env.logger.warn("copying-has-no-room", { reason: error.message });
      return FULL_PAUSE_MS;
    }
  }

  #round(): RebalanceRound | null {
    return this.#r.membership.layout()?.document.change?.round ?? null;
  }

  #progressOf(round: RebalanceRound): Progress {
    if (this.#progress?.round === round.id) return this.#progress;
    const layout = this.#layoutIn(round.id);
    const left = new Set<ShardToCopy>();
    for (const [policy, shards] of Object.entries(round.next)) {
      for (const [partition, next] of shards) {
        if (!next.includes(this.#r.self)) continue;
        const isOwner = layout?.owners(policy, partition).writes[0].includes(this.#r.self) === true;
        // A future sole owner reads all its rows again (`keepsLastCopy`).
        const cost = isOwner && next.length > 1 ? COMPARE_COST : 1;
        left.add({ policy, partition, copiedFrom: new Set(), cost, done: 0, pulled: 0 });
      }
    }
    const { rowsReceived, bytesReceived } = this.#parts.figures;
    this.#progress = {
      round: round.id,
      shards: left.size,
      cost: [...left].reduce((sum, { cost }) => sum + cost, 0),
      left,
      waitsFor: new Set(),
      failures: new Map(),
      obstacles: [],
      rowsBefore: rowsReceived,
      bytesBefore: bytesReceived,
    };
    return this.#progress;
  }

  /** Brings nearly all rows of the shards that are new to this node. @throws DiskFullError */
  async #pullInBulk(progress: Progress): Promise<void> {
    const layout = this.#layoutIn(progress.round);
    if (layout === null) return;
    const isNew = (shard: ShardToCopy): boolean =>
      !this.#isWhole(layout, shard) &&
      !layout.owners(shard.policy, shard.partition).writes[0].includes(this.#r.self);
    if (!progress.bulk?.mayResume)
      progress.bulk = new BulkPull(this.#parts, layout, [...progress.left].filter(isNew));
    await progress.bulk.run((shards, share) => {
      for (const shard of shards) {
        // A pass that has started over.
        if (share < shard.pulled) shard.done = 0;
        shard.pulled = share;
        advance(progress, shard, 0);
      }
    });
  }

  /** Tries the owners of each shard one after another. Incomplete shards stay in `left`. @throws DiskFullError */
  async #copyAll(progress: Progress): Promise<void> {
    const tried = new Map([...progress.left].map((shard) => [shard, new Set(shard.copiedFrom)]));
    progress.failures.clear();
    for (;;) {
      const layout = this.#layoutIn(progress.round);
      if (layout === null || this.#parts.isStopping()) return;
      const bySource = new Map<NodeId, ShardToCopy[]>();
      for (const shard of progress.left) {
        if (this.#isWhole(layout, shard)) {
          progress.left.delete(shard);
          continue;
        }
        const source = this.#sources(layout, shard).find((node) => !tried.get(shard)?.has(node));
        if (source === undefined) continue;
        tried.get(shard)?.add(source);
        const shards = bySource.get(source) ?? [];
        shards.push(shard);
        bySource.set(source, shards);
      }
      if (bySource.size === 0) break;
      await allEnded(
        [...bySource].map(([source, shards]) => this.#copyFrom(progress, source, shards)),
      );
    }
    const layout = this.#layoutIn(progress.round);
    if (layout !== null) this.#noteWaits(layout, progress);
  }

  async #copyFrom(progress: Progress, source: NodeId, shards: ShardToCopy[]): Promise<void> {
    const first = this.#layoutIn(progress.round);
    // Without the source's horizons, this node would report a restored row as never reaped. Nothing is reaped in a
    // shard that is still being copied, so the horizons are final.
    if (first === null || !(await this.#syncHorizons(first, source))) return;
    const onProgress = (shard: ShardToCopy, share: number): void => advance(progress, shard, share);
    await inParallelBatches(shards, async (batch) => {
      const layout = this.#layoutIn(progress.round);
      if (layout === null) return false;
      const copied = await copyShards(this.#parts, layout, batch, source, onProgress);
      if (copied.obstacle !== null) progress.failures.set(source, copied.obstacle);
      // A copy that began in one round proves nothing in another.
      if (this.#layoutIn(progress.round) === null) return false;
      for (const shard of copied.whole) {
        shard.copiedFrom.add(source);
        if (this.#isWhole(layout, shard)) progress.left.delete(shard);
      }
      return !copied.isSilent;
    });
  }

  /** The layout, or null if this round is over. */
  #layoutIn(round: number): ActiveLayout | null {
    const layout = this.#r.membership.layout();
    return layout?.document.change?.round?.id === round ? layout : null;
  }

  /**
   * True once enough current owners were copied from, counting this node if it is one. A future sole owner counts
   * itself only in place of owners that are down.
   */
  #isWhole(layout: ActiveLayout, { policy, partition, copiedFrom }: ShardToCopy): boolean {
    // The policy and its shards were deleted with its last namespace.
    if (!Object.hasOwn(layout.document.policies, policy)) return true;
    const [current] = layout.owners(policy, partition).writes;
    if (keepsLastCopy(this.#r, layout, { policy, partition })) {
      const up = this.#sources(layout, { policy, partition }).filter(
        (node) => !layout.lost.has(node),
      );
      if (copiedFrom.size < Math.min(up.length, blockOf(current.length))) return false;
    }
    const own = Number(current.includes(this.#r.self));
    return copiedFrom.size + own >= blockOf(current.length);
  }

  #noteWaits(layout: ActiveLayout, progress: Progress): void {
    const { left, waitsFor, failures } = progress;
    waitsFor.clear();
    for (const shard of left) {
      if (this.#isWhole(layout, shard)) continue;
      const [current] = layout.owners(shard.policy, shard.partition).writes;
      for (const node of current) {
        if (node !== this.#r.self && !shard.copiedFrom.has(node)) waitsFor.add(node);
      }
    }
    // A source with no recorded failure is down, or did not send its horizons.
    progress.obstacles = [...waitsFor]
      .sort()
      .map((node) => failures.get(node) ?? obstacle("no-response", node));
  }

  /** The other current owners that are up, local region first. The order rotates by partition to spread the load. */
  #sources(layout: ActiveLayout, { policy, partition }: Shard): readonly NodeId[] {
    const { self, region, membership } = this.#r;
    const [current] = layout.owners(policy, partition).writes;
    const others = current.filter((node) => node !== self && membership.liveness(node) !== "down");
    const first = others.length === 0 ? 0 : partition % others.length;
    const rotated = [...others.slice(first), ...others.slice(0, first)];
    const isNear = (node: NodeId) => layout.regionOf(node) === region;
    return [...rotated.filter(isNear), ...rotated.filter((node) => !isNear(node))];
  }
}

/** The first source supplies nearly all rows. Each further one takes a fraction of the time. */
function advance(progress: Progress, shard: ShardToCopy, share: number): void {
  let left = 1 - (1 - COMPARE_COST) * (shard.pulled + (1 - shard.pulled) * share);
  for (let sources = shard.copiedFrom.size; sources > 0; sources--) left *= COMPARE_COST;
  if (1 - left <= shard.done) return;
  shard.done = 1 - left;
  if (progress.obstacles.length > 0) progress.obstacles = [];
}

function shareCopied({ cost, left }: Progress): number {
  let costLeft = 0;
  for (const shard of left) costLeft += shard.cost * (1 - shard.done);
  return left.size === 0 ? 1 : Math.max(0, 1 - costLeft / cost);
}
