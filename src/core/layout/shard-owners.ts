import type { NodeId, PartitionId } from "../base/ids.ts";
import type { RebalanceRound } from "./layout.ts";

/** A shard's owners. Each list is in ring order and keeps its identity while the layout lives: it can key a cache. */
export interface ShardOwners {
  /** A write needs a separate quorum of each set. While the shard moves: its current owners, then its next owners. */
  readonly writes: readonly [readonly NodeId[], ...(readonly NodeId[])[]];
  /** The set that serves reads. It has the rows, so one of its nodes coordinates a put. */
  readonly reads: readonly NodeId[];
  /** The union of all sets. These nodes receive every write, and are asked before anything is dropped. */
  readonly all: readonly NodeId[];
}

/** The owners of a shard that is not moving: one set for everything. */
export function stableOwners(owners: readonly NodeId[]): ShardOwners {
  return { writes: [owners], reads: owners, all: owners };
}

/** The owners of a shard that a rebalance round is moving. */
export function movingOwners(
  phase: RebalanceRound["phase"],
  present: readonly NodeId[],
  next: readonly NodeId[],
): ShardOwners {
  const all = [...present, ...next.filter((owner) => !present.includes(owner))];
  return { writes: [present, next], reads: phase === "copying" ? present : next, all };
}

/** Whether both have the same owners in the same roles. */
export function isSameOwners(a: ShardOwners, b: ShardOwners): boolean {
  return (
    isSameSet(a.reads, b.reads) &&
    a.writes.length === b.writes.length &&
    a.writes.every((set, i) => isSameSet(set, b.writes[i] ?? []))
  );
}

export function isSameSet(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((owner, i) => owner === b[i]);
}

/** One partition of one placement policy. */
export interface Shard {
  readonly policy: string;
  readonly partition: PartitionId;
}
