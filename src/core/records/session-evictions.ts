/**
 * What a session keeps of the entries that it evicts: which keys they may have been of, and where their writes were.
 * That is enough to find those writes again with a wider read (docs/internals/sessions.md#eviction).
 */
import type { Hash64 } from "../base/hasher.ts";

/**
 * The nodes that are known to hold an entry's writes, from the easiest to find to the hardest.
 *
 * - `majority`: a majority of the owners, in both sets if the shard is moving. A rebalance preserves that.
 * - `owner`: at least one of the owners that are read, until a shard moves.
 * - `any`: some node, which may be a fallback or a former owner.
 */
export const HOLDERS = ["majority", "owner", "any"] as const;
export type Holders = (typeof HOLDERS)[number];

/** Words of 32 bits in a filter. With 100 keys in it, one in 100 other keys matches; with 1,000, four in ten do. */
export const FILTER_WORDS = 64;
const FILTER_BITS = 32 * FILTER_WORDS;

/** A Bloom filter of evicted keys. A false match only makes a read wider. */
export interface EvictedKeys {
  /** FILTER_WORDS unsigned words. */
  readonly words: readonly number[];
  /** The latest use of any of its entries. The whole filter expires when that entry would have. */
  readonly usedAtMs: number;
}

export type Evictions = Readonly<Partial<Record<Holders, EvictedKeys>>>;

/** Two bits from the low half of the hash, because keys with one partition key share bits of the high half. */
function bitsOf({ lo }: Hash64): readonly number[] {
  return [lo % FILTER_BITS, (lo >>> 16) % FILTER_BITS];
}

export function oneKey(hash: Hash64, usedAtMs: number): EvictedKeys {
  const words = new Array<number>(FILTER_WORDS).fill(0);
  for (const bit of bitsOf(hash)) {
    words[bit >>> 5] = ((words[bit >>> 5] as number) | (1 << (bit & 31))) >>> 0;
  }
  return { words, usedAtMs };
}

export function everyKey(usedAtMs: number): EvictedKeys {
  return { words: new Array<number>(FILTER_WORDS).fill(0xffff_ffff), usedAtMs };
}

export function withEvicted(evictions: Evictions, holders: Holders, keys: EvictedKeys): Evictions {
  const before = evictions[holders];
  if (before === undefined) return { ...evictions, [holders]: keys };
  const words = before.words.map((word, at) => (word | (keys.words[at] as number)) >>> 0);
  const usedAtMs = Math.max(before.usedAtMs, keys.usedAtMs);
  return { ...evictions, [holders]: { words, usedAtMs } };
}

/** The holders of the key's evicted entry that is hardest to find. Null if it certainly has none. */
export function evictedHoldersOf(evictions: Evictions, hash: Hash64): Holders | null {
  return HOLDERS.findLast((holders) => mayHave(evictions[holders], hash)) ?? null;
}

function mayHave(keys: EvictedKeys | undefined, hash: Hash64): boolean {
  if (keys === undefined) return false;
  return bitsOf(hash).every((bit) => ((keys.words[bit >>> 5] as number) & (1 << (bit & 31))) !== 0);
}

/** Drops the filters whose entries were all last used before `usedSinceMs`. */
export function withoutOldEvictions(evictions: Evictions, usedSinceMs: number): Evictions {
  const kept: Partial<Record<Holders, EvictedKeys>> = {};
  for (const holders of HOLDERS) {
    const keys = evictions[holders];
    if (keys !== undefined && keys.usedAtMs >= usedSinceMs) kept[holders] = keys;
  }
  return kept;
}
