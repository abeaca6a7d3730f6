/**
 * The consistent hashing ring, with virtual nodes (vnodes; Dynamo 2007, sections 4.2 and 6.2, "strategy 3"). Keys are
 * divided into Q equal partitions, independently of the vnodes. The vnodes only define the order of the nodes on a
 * clockwise walk from a partition's start. That walk finds owners for slots that move, and fallbacks for absent owners.
 */
import type { NodeId } from "../base/ids.ts";
import type { LayoutMember } from "./layout.ts";

/** For a node of mean weight: enough to mix neighbours well, and few enough to keep a walk short. */
const VNODES_PER_NODE = 64;
/** Above 512 nodes each node gets fewer vnodes, so that building and walking the ring takes milliseconds. */
const VNODES_TOTAL = 32_768;
const VNODES_PER_NODE_MIN = 8;
const RING_SIZE = 0x1_0000_0000;
const GOLDEN_RATIO = 0x9e37_79b9;

export interface Ring {
  /** Storage members sorted by id; numbers below are indexes into it. */
  readonly nodes: readonly NodeId[];
  /** Positions on the ring, ascending, 32 bits. */
  readonly vnodes: Uint32Array;
  /** The node of each vnode. */
  readonly owners: Uint16Array;
  /** The positions of each node's vnodes, ascending. */
  readonly vnodesByNode: readonly Uint32Array[];
}

/** The MurmurHash3 finalizer (Appleby, public domain): a 32-bit bijection with full avalanche. */
export function mix32(value: number): number {
  let h = value >>> 0;
  h = Math.imul(h ^ (h >>> 16), 0x85eb_ca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2_ae35);
  return (h ^ (h >>> 16)) >>> 0;
}

/** A node's first `count` vnodes. A larger count extends the same sequence, so they survive a change of weight. */
export function vnodesOf(node: NodeId, count: number): Uint32Array {
  let low = 0;
  let high = GOLDEN_RATIO;
  for (let i = 0; i < 4; i++) {
    const word = Number.parseInt(node.slice(i * 8, i * 8 + 8), 16);
    low = mix32(low ^ word);
    high = mix32((high + word) ^ low);
  }
  const vnodes = new Uint32Array(count);
  for (let i = 0; i < count; i++) vnodes[i] = mix32(mix32(low + Math.imul(i, GOLDEN_RATIO)) ^ high);
  return vnodes;
}

/** Storage members sorted by id. All placement code numbers them in this order. */
export function storageMembers(members: readonly LayoutMember[]): LayoutMember[] {
  const storage = members.filter((member) => member.role === "storage");
  return storage.sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Gives each storage member vnodes in proportion to its weight, and at least one. Gateways get none. */
export function buildRing(members: readonly LayoutMember[]): Ring {
  const storage = storageMembers(members);
  const count = storage.length;
  let weight = 0;
  for (const member of storage) weight += member.weight;
  const mean = Math.min(
    VNODES_PER_NODE,
    Math.max(VNODES_PER_NODE_MIN, Math.floor(VNODES_TOTAL / Math.max(1, count))),
  );
  const vnodesByNode = storage.map((member) =>
    vnodesOf(member.id, Math.max(1, Math.round((mean * count * member.weight) / weight))),
  );
  let total = 0;
  for (const own of vnodesByNode) total += own.length;
  // Position and node in one number (below 2^53) let the typed array sort by both without a comparator.
  const keys = new Float64Array(total);
  let next = 0;
  for (const [node, own] of vnodesByNode.entries()) {
    for (const vnode of own) keys[next++] = vnode * count + node;
    own.sort();
  }
  keys.sort();
  const vnodes = new Uint32Array(total);
  const owners = new Uint16Array(total);
  for (const [i, key] of keys.entries()) {
    const vnode = Math.floor(key / count);
    vnodes[i] = vnode;
    owners[i] = key - vnode * count;
  }
  return { nodes: storage.map((member) => member.id), vnodes, owners, vnodesByNode };
}

/** Where the partition begins on the ring: 0 <= start < 2^32. */
export function partitionStart(partition: number, partitions: number): number {
  return partition * (RING_SIZE / partitions);
}

/** The index of the first position at or after `position`; the length of the list if there is none. */
export function firstVnodeAt(vnodes: Uint32Array, position: number): number {
  let low = 0;
  let high = vnodes.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((vnodes[middle] as number) < position) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The clockwise distance from `start` to the node's next vnode: 0 <= distance < 2^32. */
export function distanceTo(ring: Ring, node: number, start: number): number {
  const own = ring.vnodesByNode[node] as Uint32Array;
  const at = firstVnodeAt(own, start);
  return at < own.length ? (own[at] as number) - start : (own[0] as number) + RING_SIZE - start;
}

/** Every storage member once, in clockwise order from the partition's start. */
export function walk(ring: Ring, partition: number, partitions: number): NodeId[] {
  const met: NodeId[] = [];
  const seen = new Uint8Array(ring.nodes.length);
  const total = ring.vnodes.length;
  let at = firstVnodeAt(ring.vnodes, partitionStart(partition, partitions));
  for (let steps = 0; steps < total && met.length < ring.nodes.length; steps++, at++) {
    if (at === total) at = 0;
    const node = ring.owners[at] as number;
    if (seen[node] === 1) continue;
    seen[node] = 1;
    met.push(ring.nodes[node] as NodeId);
  }
  return met;
}
