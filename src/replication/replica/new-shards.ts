/**
 * The shards that this node will own but has not copied yet. Until it has all of them it must not report a key as
 * absent: its rows join a merge, but do not count towards a quorum.
 */

import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { decodeU64s, encodeU64s } from "../../core/encoding/big-endian.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ShardOwners } from "../../core/layout/shard-owners.ts";
import type { MetaStore } from "../../env/meta-store.ts";

/** The last rebalance round whose shards this database has copied: 8 bytes, big-endian. */
const COPIED_META = "wave-copied";

/** The last rebalance round whose shards are all durable in this database, or 0. */
export function copiedRound(meta: Pick<MetaStore, "get">): number {
  return decodeU64s(meta.get(COPIED_META), 1)[0] ?? 0;
}

export class NewShards {
  readonly #meta: MetaStore;
  readonly #self: NodeId;
  #copied: number;
  /** The result for the last layout, cached because every read needs it. */
  #layout: ActiveLayout | null = null;
  #lacksAny = false;

  constructor(meta: MetaStore, self: NodeId) {
    this.#meta = meta;
    this.#self = self;
    this.#copied = copiedRound(meta);
  }

  /** The last rebalance round whose shards are all durable here, or 0. */
  get copied(): number {
    return this.#copied;
  }

  /** A change of `meta`. @throws DiskFullError */
  haveCopied(round: number): void {
    if (this.#copied === round) return;
    this.#meta.set(COPIED_META, encodeU64s([round]));
    this.#copied = round;
    this.#layout = null;
  }

  lacksAny(layout: ActiveLayout | undefined): boolean {
    if (layout === undefined) return false;
    if (layout !== this.#layout) {
      this.#layout = layout;
      this.#lacksAny = this.#findAny(layout);
    }
    return this.#lacksAny;
  }

  lacks(layout: ActiveLayout, owners: ShardOwners): boolean {
    return this.lacksAny(layout) && isNewTo(owners, this.#self);
  }

  #findAny(layout: ActiveLayout): boolean {
    const round = layout.document.change?.round ?? null;
    if (round === null || round.id === this.#copied) return false;
    return Object.entries(round.next).some(([policy, shards]) =>
      [...shards.keys()].some((partition: PartitionId) =>
        isNewTo(layout.owners(policy, partition), this.#self),
      ),
    );
  }
}

function isNewTo({ writes: [present], all }: ShardOwners, node: NodeId): boolean {
  return all.includes(node) && !present.includes(node);
}
