import { writeU32 } from "../../core/encoding/big-endian.ts";
import type { RowDigest } from "../contract/row-digest.ts";

const TWO_POW_32 = 2 ** 32;

/** Offset of the first leaf sum, after the root. */
const SUMS_AT = 4;
/** In the sparse form, each sum is followed by its leaf number. */
const SPARSE_WORDS = 5;
const DENSE_WORDS = 4;
const SPARSE_AT_FIRST = 4;
/** An offset beyond the end of any array. */
const NO_SUM = 2 ** 30;
/** Above this share of non-empty leaves, the dense form is smaller and faster. */
const SPARSE_SHARE = 1 / 4;

/**
 * The Merkle tree of one shard. Each leaf covers a range of the partition, and is the sum mod 2^128 of its row digests.
 * The root is the sum of the leaves. Adding and removing a row is exact, and its cost does not depend on the rows.
 * Unlike XORs, sums of keyed hashes cannot be made to collide by linear algebra (Bellare and Micciancio 1997).
 *
 * A tree starts as a sorted list of its non-empty leaves, and becomes a dense array once there are many.
 */
export class ShardTree {
  rows = 0;
  readonly #leaves: number;
  /** Four words per sum, most significant first: the root, then the leaves. */
  #words = new Int32Array(SUMS_AT + SPARSE_AT_FIRST * SPARSE_WORDS);
  /** The number of leaf sums stored. Equals #leaves in the dense form. */
  #count = 0;
  #isSparse = true;

  constructor(leaves: number) {
    this.#leaves = leaves;
  }

  get bytes(): number {
    return this.#words.byteLength;
  }

  add(leaf: number, digest: RowDigest, rows = 1): void {
    this.rows += rows;
    const at = this.#sumAt(leaf);
    addAt(this.#words, at, digest);
    addAt(this.#words, 0, digest);
  }

  subtract(leaf: number, digest: RowDigest): void {
    this.add(leaf, negative(digest), -1);
  }

  /** Like `subtract` and `add`, with one search for the leaf. */
  replace(leaf: number, before: RowDigest, after: RowDigest): void {
    const at = this.#sumAt(leaf);
    const removed = negative(before);
    addAt(this.#words, at, removed);
    addAt(this.#words, at, after);
    addAt(this.#words, 0, removed);
    addAt(this.#words, 0, after);
  }

  root(): RowDigest {
    return digestAt(this.#words, 0);
  }

  /** The sum of the leaves in [from, to). */
  sum(from: number, to: number): RowDigest {
    const first = this.#firstFrom(from);
    const end = this.#firstFrom(to);
    if (end === first + 1) return digestAt(this.#words, this.#at(first));
    const sum = new Int32Array(4);
    for (let i = first; i < end; i++) addAt(sum, 0, digestAt(this.#words, this.#at(i)));
    return digestAt(sum, 0);
  }

  /**
   * The low halves (8 bytes each, big-endian) of the sums of `count` adjacent ranges of `width` leaves. Nodes compare
   * these, up to a million of them when replicas differ widely.
   */
  lowSums(from: number, count: number, width: number): Uint8Array {
    const bytes = new Uint8Array(count * LOW_BYTES);
    let i = this.#firstFrom(from);
    for (let child = 0; child < count; child++) {
      const end = from + (child + 1) * width;
      let low = 0;
      let high = 0;
      for (; i < this.#count && this.#leafOf(i) < end; i++) {
        const at = this.#at(i);
        low += (this.#words[at + 3] as number) >>> 0;
        high += (this.#words[at + 2] as number) >>> 0;
      }
      // Each sum has at most 1,024 words, so it is exact.
      writeU32(bytes, child * LOW_BYTES, high + Math.floor(low / TWO_POW_32));
      writeU32(bytes, child * LOW_BYTES + 4, low);
    }
    return bytes;
  }

  equals(other: ShardTree): boolean {
    if (!this.#isSparse && !other.#isSparse) return equalWords(this.#words, other.#words);
    let i = 0;
    let j = 0;
    for (let leaf = 0; leaf < this.#leaves; leaf++) {
      const mine = this.#leafOf(i) === leaf ? this.#at(i++) : NO_SUM;
      const theirs = other.#leafOf(j) === leaf ? other.#at(j++) : NO_SUM;
      for (let word = 0; word < DENSE_WORDS; word++) {
        // NO_SUM reads as undefined, so a leaf without a sum equals a leaf whose sum is 0.
        if ((this.#words[mine + word] ?? 0) !== (other.#words[theirs + word] ?? 0)) return false;
      }
    }
    return true;
  }

  /** True if the tree is empty, or indistinguishable from empty. */
  get isZero(): boolean {
    return this.equals(new ShardTree(this.#leaves));
  }

  /** The offset of the leaf's sum, which is created if necessary. */
  #sumAt(leaf: number): number {
    if (!this.#isSparse) return this.#at(leaf);
    const i = this.#firstFrom(leaf);
    if (i < this.#count && this.#leafOf(i) === leaf) return this.#at(i);
    if (this.#count >= this.#leaves * SPARSE_SHARE) {
      this.#makeDense();
      return this.#at(leaf);
    }
    const end = SUMS_AT + this.#count * SPARSE_WORDS;
    if (end === this.#words.length) {
      const larger = new Int32Array(SUMS_AT + this.#count * 2 * SPARSE_WORDS);
      larger.set(this.#words);
      this.#words = larger;
    }
    const at = this.#at(i);
    this.#words.copyWithin(at + SPARSE_WORDS, at, end);
    this.#words.fill(0, at, at + DENSE_WORDS);
    this.#words[at + DENSE_WORDS] = leaf;
    this.#count++;
    return at;
  }

  #makeDense(): void {
    const all = new Int32Array(SUMS_AT + this.#leaves * DENSE_WORDS);
    all.set(this.#words.subarray(0, SUMS_AT));
    for (let i = 0; i < this.#count; i++) {
      const at = this.#at(i);
      all.set(this.#words.subarray(at, at + DENSE_WORDS), SUMS_AT + this.#leafOf(i) * DENSE_WORDS);
    }
    this.#words = all;
    this.#count = this.#leaves;
    this.#isSparse = false;
  }

  #at(i: number): number {
    return SUMS_AT + i * (this.#isSparse ? SPARSE_WORDS : DENSE_WORDS);
  }

  /** -1 past the last sum. */
  #leafOf(i: number): number {
    if (i >= this.#count) return -1;
    return this.#isSparse ? (this.#words[this.#at(i) + DENSE_WORDS] as number) : i;
  }

  /** The index of the first sum at or after this leaf. */
  #firstFrom(leaf: number): number {
    if (!this.#isSparse) return leaf;
    let from = 0;
    let to = this.#count;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#leafOf(middle) < leaf) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

/** REQUIRES: equal lengths. */
function equalWords(a: Int32Array, b: Int32Array): boolean {
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** The low half of a 16-byte sum. */
export const LOW_BYTES = 8;

export const ZERO_DIGEST: RowDigest = { w0: 0, w1: 0, w2: 0, w3: 0 };

/** Mod 2^128. */
export function addDigests(a: RowDigest, b: RowDigest): RowDigest {
  const sum = new Int32Array([a.w0, a.w1, a.w2, a.w3]);
  addAt(sum, 0, b);
  return digestAt(sum, 0);
}

function digestAt(words: Int32Array, at: number): RowDigest {
  return {
    w0: words[at] as number,
    w1: words[at + 1] as number,
    w2: words[at + 2] as number,
    w3: words[at + 3] as number,
  };
}

function addAt(words: Int32Array, at: number, digest: RowDigest): void {
  let sum = ((words[at + 3] as number) >>> 0) + (digest.w3 >>> 0);
  words[at + 3] = sum;
  sum = ((words[at + 2] as number) >>> 0) + (digest.w2 >>> 0) + (sum >= TWO_POW_32 ? 1 : 0);
  words[at + 2] = sum;
  sum = ((words[at + 1] as number) >>> 0) + (digest.w1 >>> 0) + (sum >= TWO_POW_32 ? 1 : 0);
  words[at + 1] = sum;
  sum = ((words[at] as number) >>> 0) + (digest.w0 >>> 0) + (sum >= TWO_POW_32 ? 1 : 0);
  words[at] = sum;
}

/** Two's complement. */
function negative({ w0, w1, w2, w3 }: RowDigest): RowDigest {
  const n3 = -w3 | 0;
  let carry = w3 === 0;
  const n2 = (carry ? -w2 : ~w2) | 0;
  carry = carry && w2 === 0;
  const n1 = (carry ? -w1 : ~w1) | 0;
  carry = carry && w1 === 0;
  return { w0: (carry ? -w0 : ~w0) | 0, w1: n1, w2: n2, w3: n3 };
}
