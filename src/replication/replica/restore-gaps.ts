/**
 * The shards that a whole-cluster restore may have left without their data. Backups from both sides of a shard's move
 * can all lack it, and its owners must not report its keys as absent then
 * (docs/internals/node-backups.md#a-restored-cluster-compares-its-backups). recovery/gap-check.ts compares the backups
 * and updates this state.
 */
import { decode, encode } from "@msgpack/msgpack";
import type { WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import { asFields } from "../../cluster/peers/wire/wire-read.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import { ShardSet, shardsOf } from "./shard-set.ts";

/** The shards that the backup lacked, if this database was restored from one that had a layout. */
export const LACKING_META = "restore/lacking";
/** Present from a whole-cluster restore until the backups have been compared. */
export const CHECKING_META = "restore/checking";
/** The shards that no backup held, until an operator accepts their loss. */
export const GAPS_META = "restore/gaps";

type MetaReader = Pick<MetaStore, "get">;

export function encodeShards(shards: ShardSet): Uint8Array {
  return encode([shards.encode()]);
}

/** Null if there is no such entry. */
function readShards(meta: MetaReader, name: string): ShardSet | null {
  const stored = meta.get(name);
  if (stored === undefined) return null;
  return ShardSet.decode(asFields(decode(stored) as WireValue, name, 1), 0, name);
}

/** The shards for which the database does not count when it is opened. Null stands for all. */
export function unconfirmedIn(meta: MetaReader): ShardSet | null {
  if (meta.get(CHECKING_META) !== undefined) return readShards(meta, LACKING_META);
  return readShards(meta, GAPS_META) ?? new ShardSet();
}

export class RestoreGaps {
  /** The shards that this node's own backup lacked. Null stands for all shards. */
  readonly lacking: ShardSet | null;
  /** Members that have not reported on their backups, or are still handing rows to the owners. */
  waitsFor: readonly NodeId[] = [];
  readonly #meta: MetaStore;
  readonly #self: NodeId;
  #isChecking: boolean;
  #gaps: ShardSet;
  /** The gaps, and the shards whose data may still arrive. Null stands for all shards. */
  #unconfirmed: ShardSet | null;

  constructor(meta: MetaStore, self: NodeId) {
    this.#meta = meta;
    this.#self = self;
    this.lacking = readShards(meta, LACKING_META);
    this.#isChecking = meta.get(CHECKING_META) !== undefined;
    this.#gaps = readShards(meta, GAPS_META) ?? new ShardSet();
    this.#unconfirmed = unconfirmedIn(meta);
  }

  get isChecking(): boolean {
    return this.#isChecking;
  }

  /** The shards of the whole cluster that no backup held. */
  get shards(): ShardSet {
    return this.#gaps;
  }

  /** Some shard is unconfirmed. One comparison on the path of every healthy read. */
  get any(): boolean {
    return this.#unconfirmed?.isEmpty !== true;
  }

  isUnconfirmed(policy: string, partition: PartitionId): boolean {
    return this.#unconfirmed?.has(policy, partition) ?? true;
  }

  /** The unconfirmed shards that this node owns. */
  *owned(layout: ActiveLayout): Generator<readonly [policy: string, partition: PartitionId]> {
    if (!this.any) return;
    for (const [policy, partition] of shardsOf(layout)) {
      const isOwner = layout.owners(policy, partition).all.includes(this.#self);
      if (isOwner && this.isUnconfirmed(policy, partition)) yield [policy, partition];
    }
  }

  /** Ends the check if the gaps are all that remains unconfirmed. @throws DiskFullError */
  update(gaps: ShardSet, unconfirmed: ShardSet = gaps): void {
    if (unconfirmed.equals(gaps)) {
      // The gaps go first: after a crash in between, the check is repeated.
      if (gaps.isEmpty) this.#meta.delete(GAPS_META);
      else this.#meta.set(GAPS_META, encodeShards(gaps));
      this.#meta.delete(CHECKING_META);
      this.#isChecking = false;
    }
    this.#gaps = gaps;
    this.#unconfirmed = unconfirmed;
  }
}
