/** A key's owners over time, which decide what a client was promised. Without rebalancing there is only one set. */
import type { Op } from "../history.ts";
import type { Labels } from "../machines/labels.ts";
import { majority, neededOf } from "../terms.ts";

/** The owners of a key under one layout, by node number. */
export interface OwnerSets {
  readonly version: number;
  /** A write needs a quorum of each set: the current owners, and the next ones while the shard moves. */
  readonly writes: readonly (readonly number[])[];
  /** The set that reads ask. */
  readonly reads: readonly number[];
  readonly all: readonly number[];
  readonly labels: Labels;
  /** The nodes that use this layout now. */
  readonly actors: Set<number>;
  /** When the last node stopped using this layout. Infinity until then. */
  endMs: number;
}

/** What is known of a key's owners (key-state.ts). */
interface Owned {
  readonly owners: readonly number[];
  readonly moves: readonly OwnerSets[];
}

/** The replication factor from which clients choose R and W. */
export function copiesOf(key: Owned): number {
  return key.moves.at(-1)?.reads.length ?? key.owners.length;
}

/** The size of the smallest owner set that any node still uses. */
export function fewestCopies(key: Owned): number {
  if (key.moves.length === 0) return key.owners.length;
  const inUse = key.moves.filter(({ endMs }) => endMs === Number.POSITIVE_INFINITY);
  return Math.min(...inUse.flatMap(({ writes }) => writes.map((set) => set.length)));
}

/** Every owner set of which the operation may have needed a quorum. */
export function setsDuring(key: Owned, op: Pick<Op, "startMs">): readonly (readonly number[])[] {
  if (key.moves.length === 0) return [key.owners];
  return key.moves.filter(({ endMs }) => endMs >= op.startMs).flatMap(({ writes }) => writes);
}

/** True if R or W exceeded the replication factor at some point. The operator may have lowered it meanwhile. */
export function asksTooMany(key: Owned, op: Op): boolean {
  const [, count = 0] = /(?:^|&)[rw]=(\d+)/.exec(op.terms) ?? [];
  return setsDuring(key, op).some((set) => set.length < Number(count));
}

/** The sets that a write needs under this node's layout. */
export function setsNow(key: Owned, node: number): readonly (readonly number[])[] {
  if (key.moves.length === 0) return [key.owners];
  const own = key.moves.find(({ actors }) => actors.has(node)) ?? key.moves.at(-1);
  return own?.writes ?? [];
}

/** True if the node is a current or next owner under its own layout. */
export function ownsNow(key: Owned, node: number): boolean {
  return setsNow(key, node).some((set) => set.includes(node));
}

/** True if the node serves reads of the key under its own layout. */
export function isAsked(key: Owned, node: number): boolean {
  if (key.moves.length === 0) return key.owners.includes(node);
  return key.moves.find(({ actors }) => actors.has(node))?.reads.includes(node) === true;
}

/** The smallest quorum that the operation can have needed, under any layout in use meanwhile. */
export function fewestNeeded(key: Owned, op: Op): number {
  if (key.moves.length === 0) return op.needed;
  return Math.min(...setsDuring(key, op).map((set) => neededOf(op.terms, set.length)));
}

/** True if the operation needs a majority of every owner set. */
export function asksMajority(key: Owned, op: Op): boolean {
  if (key.moves.length === 0) return op.needed >= majority(key.owners.length);
  return setsDuring(key, op).every((set) => neededOf(op.terms, set.length) >= majority(set.length));
}

/** True if a majority of the owners acknowledged the write: of both sets, if the shard was moving. */
export function isStrong(
  key: Owned,
  op: Op,
  { acks, fallbacks }: { readonly acks: number; readonly fallbacks: number },
): boolean {
  const sets = setsDuring(key, op);
  const owners = new Set(sets.map((set) => [...set].sort().join()));
  if (owners.size === 1) return acks >= majority(sets[0]?.length ?? 0);
  // The response does not count acks by set, but the write needed a quorum of each.
  return fallbacks === 0 && asksMajority(key, op);
}
