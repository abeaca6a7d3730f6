import { compareBytes, utf8Encode } from "./bytes.ts";
import type { Hash64, Hasher } from "./hasher.ts";
import type { NamespaceId, PartitionId } from "./ids.ts";
import { type KeyRange, successorOfPrefix } from "./key-range.ts";
import { partitionKeyLength } from "./partition-key.ts";
import { scratchBytes } from "./slab.ts";

/**
 * A key, parsed once at the interface and passed down through the layers. `text` is well-formed Unicode (1 to 512 UTF-8
 * bytes), and `bytes` is its UTF-8. `hash` covers (namespace id, key) and gives the key's position on the consistent
 * hashing ring.
 */
export interface Key {
  readonly namespace: NamespaceId;
  readonly text: string;
  readonly bytes: Uint8Array;
  readonly hash: Hash64;
  /** Unique per (namespace, key) in this process. Caches and maps are keyed by it. */
  readonly id: string;
}

/** REQUIRES: `text` has passed the checks of key-rules.ts. The namespace id is hashed as four big-endian bytes. */
export function makeKey(hasher: Hasher, namespace: NamespaceId, text: string): Key {
  const bytes = utf8Encode(text);
  const hash = hashOf(hasher, namespace, bytes);
  return { namespace, text, bytes, hash, id: `${namespace}/${text}` };
}

/** The top 14 bits of a hash, which decide the partition in a ring of any size. */
const PARTITION_BITS = 0xfffc_0000;

/**
 * Keys with the same partition key share only the bits that decide their partition, so their hashes stay distinct.
 * Takes the bytes as stored on disk, because the key of a corrupt row may not be valid text.
 */
export function hashOf(hasher: Hasher, namespace: number, bytes: Uint8Array): Hash64 {
  const whole = wholeHashOf(hasher, namespace, bytes);
  const length = partitionKeyLength(namespace, bytes);
  if (length === 0) return whole;
  const { hi } = wholeHashOf(hasher, namespace, bytes.subarray(0, length));
  return { hi: ((hi & PARTITION_BITS) | (whole.hi & ~PARTITION_BITS)) >>> 0, lo: whole.lo };
}

/** The one partition that has all keys of the range, if they share a partition key. Otherwise null. */
export function partitionOfRange(
  hasher: Hasher,
  range: KeyRange,
  partitions: number,
): PartitionId | null {
  const partitionKey = partitionKeyOfRange(range);
  return partitionKey && partitionOf(hashOf(hasher, range.namespace, partitionKey), partitions);
}

/** The partition key that all keys of the range share, or null. */
export function partitionKeyOfRange({ namespace, start, end }: KeyRange): Uint8Array | null {
  const partitionKey = start.subarray(0, partitionKeyLength(namespace, start));
  const bound = successorOfPrefix(partitionKey);
  return bound === null || end === null || compareBytes(end, bound) > 0 ? null : partitionKey;
}

function wholeHashOf(hasher: Hasher, namespace: number, bytes: Uint8Array): Hash64 {
  const hashed = scratchBytes(4 + bytes.length);
  hashed[0] = namespace >>> 24;
  hashed[1] = namespace >>> 16;
  hashed[2] = namespace >>> 8;
  hashed[3] = namespace;
  hashed.set(bytes, 4);
  return hasher.hash64(hashed);
}

const TWO_POW_20 = 2 ** 20;
/** A ring position is the top 52 bits of a key's hash, which a number holds exactly. */
export const RING_POSITIONS = 2 ** 52;

/** The hash's ring position. Partition p of Q covers [p * RING_POSITIONS / Q, (p + 1) * RING_POSITIONS / Q). */
export function positionOf(hash: Hash64): number {
  return hash.hi * TWO_POW_20 + (hash.lo >>> 12);
}

/** The top log2(Q) bits of the hash: the ring has Q equal partitions. REQUIRES: Q is a power of two, 16 to 16384. */
export function partitionOf(hash: Hash64, partitions: number): PartitionId {
  return (hash.hi >>> (32 - (31 - Math.clz32(partitions)))) as PartitionId;
}
