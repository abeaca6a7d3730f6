import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { asFields, readBytes, readString } from "../../cluster/peers/wire/wire-read.ts";
import type { WireField } from "../../cluster/peers/wire/wire-struct.ts";
import { equalBytes } from "../../core/base/bytes.ts";
import type { PartitionId } from "../../core/base/ids.ts";
import { PARTITIONS_MAX, POLICIES_MAX } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { rangesText, type ShardList, shardListText } from "../../core/layout/shard-list.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";

const POLICY_CHARACTERS_MAX = 256;

/** A set of shards (placement policy, partition), as one bit for each partition. */
export class ShardSet {
  readonly #bits = new Map<string, Uint8Array>();

  static of(shards: readonly Shard[], partitions: number): ShardSet {
    const set = new ShardSet();
    for (const { policy, partition } of shards) set.add(policy, partition, partitions);
    return set;
  }

  /** By policy, the mask of a MaskedScan. */
  masks(partitions: number): ReadonlyMap<string, Uint8Array> {
    const maskOf = (bits: Uint8Array): Uint8Array =>
      new Uint8Array(partitions).map((_, p) => ((bits[p >> 3] ?? 0) >> (p & 7)) & 1);
    return new Map([...this.#bits].map(([policy, bits]) => [policy, maskOf(bits)]));
  }

  get isEmpty(): boolean {
    return this.#bits.size === 0;
  }

  add(policy: string, partition: PartitionId, partitions: number): void {
    let bits = this.#bits.get(policy);
    if (bits === undefined) {
      bits = new Uint8Array(Math.ceil(partitions / 8));
      this.#bits.set(policy, bits);
    }
    bits[partition >> 3] = (bits[partition >> 3] ?? 0) | (1 << (partition & 7));
  }

  has(policy: string, partition: PartitionId): boolean {
    return (((this.#bits.get(policy)?.[partition >> 3] ?? 0) >> (partition & 7)) & 1) === 1;
  }

  hasPolicy(policy: string): boolean {
    return this.#bits.has(policy);
  }

  get size(): number {
    return this.list().count;
  }

  list(): ShardList {
    let count = 0;
    const ranges = [...this.#bits].map(([policy, bits]): [string, string] => {
      const all = Array.from({ length: 8 * bits.length }, (_, p) => p as PartitionId);
      const partitions = all.filter((partition) => this.has(policy, partition));
      count += partitions.length;
      return [policy, rangesText(partitions)];
    });
    return { count, partitions: Object.fromEntries(ranges) };
  }

  toString(): string {
    return shardListText(this.list());
  }

  equals(other: ShardSet): boolean {
    if (this.#bits.size !== other.#bits.size) return false;
    return [...this.#bits].every(([policy, bits]) => {
      const others = other.#bits.get(policy);
      return others !== undefined && equalBytes(bits, others);
    });
  }

  /** [policy, bits, policy, bits, ...] */
  encode(): WireFields {
    return [...this.#bits].flat();
  }

  /** @throws BadMessageError */
  static decode(fields: WireFields, index: number, name: string): ShardSet {
    const flat = asFields(fields[index], name, 2 * POLICIES_MAX);
    const set = new ShardSet();
    for (let i = 0; i < flat.length; i += 2) {
      const policy = readString(flat, i, name, POLICY_CHARACTERS_MAX);
      set.#bits.set(policy, readBytes(flat, i + 1, name, PARTITIONS_MAX / 8).slice());
    }
    return set;
  }
}

export const shardSet: WireField<ShardSet> = {
  read: ShardSet.decode,
  write: (set) => set.encode(),
};

/** All shards of the layout. */
export function* shardsOf(
  layout: ActiveLayout,
): Generator<readonly [policy: string, partition: PartitionId]> {
  for (const policy of Object.keys(layout.document.policies)) {
    for (let p = 0; p < layout.partitions; p++) yield [policy, p as PartitionId];
  }
}
