/**
 * xxHash64 with seed 0 for short inputs (XXH64 in doc/xxhash_spec.md of the xxHash project). For those, a call through
 * hash-wasm takes four times as long. The client needs it too, because a Worker cannot compile WebAssembly.
 *
 * V8 compiles BigInt arithmetic to machine words only if each shift is by a literal, and each result is cut to 64 bits
 * before it leaves a function or an iteration. So the rotations are written out, and the accumulators are in typed
 * arrays. With a function for the rotation, the hash took 40 times as long.
 */
import type { Hash64 } from "./hasher.ts";

/** Fits the longest key and its namespace id. */
export const SHORT_BYTES_MAX = 516;
const LANES = 4;
const WORD_BYTES = 8;
const STRIPE_BYTES = LANES * WORD_BYTES;

const PRIME_1 = 0x9e37_79b1_85eb_ca87n;
const PRIME_2 = 0xc2b2_ae3d_27d4_eb4fn;
const PRIME_3 = 0x1656_67b1_9e37_79f9n;
const PRIME_4 = 0x85eb_ca77_c2b2_ae63n;
const PRIME_5 = 0x27d4_eb2f_1656_67c5n;

// All calls share these, which is safe because a hash runs synchronously.
const input = new Uint8Array(SHORT_BYTES_MAX);
const words = new DataView(input.buffer);
const lanes = new BigUint64Array(LANES) as BigUint64Array & Record<0 | 1 | 2 | 3, bigint>;
const sum = new BigUint64Array(1) as BigUint64Array & Record<0, bigint>;

/** REQUIRES: at most SHORT_BYTES_MAX bytes. */
export function shortXxHash64(bytes: Uint8Array): Hash64 {
  const { length } = bytes;
  const stripesEnd = length - (length % STRIPE_BYTES);
  input.set(bytes);
  if (stripesEnd > 0) sumStripes(stripesEnd);
  else sum[0] = PRIME_5;
  addRest(stripesEnd, length);
  sum[0] = (sum[0] ^ (sum[0] >> 33n)) * PRIME_2;
  sum[0] = (sum[0] ^ (sum[0] >> 29n)) * PRIME_3;
  words.setBigUint64(0, sum[0] ^ (sum[0] >> 32n));
  return { hi: words.getUint32(0), lo: words.getUint32(4) };
}

function sumStripes(end: number): void {
  lanes[0] = PRIME_1 + PRIME_2;
  lanes[1] = PRIME_2;
  lanes[2] = 0n;
  lanes[3] = -PRIME_1;
  for (let word = 0; word * WORD_BYTES < end; word++) {
    const lane = word % LANES;
    const term = words.getBigUint64(word * WORD_BYTES, true) * PRIME_2;
    const x = BigInt.asUintN(64, (lanes[lane] as bigint) + term);
    lanes[lane] = ((x << 31n) | (x >> 33n)) * PRIME_1;
  }
  sum[0] = (lanes[0] << 1n) | (lanes[0] >> 63n);
  sum[0] += (lanes[1] << 7n) | (lanes[1] >> 57n);
  sum[0] += (lanes[2] << 12n) | (lanes[2] >> 52n);
  sum[0] += (lanes[3] << 18n) | (lanes[3] >> 46n);
  for (let lane = 0; lane < LANES; lane++) {
    const x = BigInt.asUintN(64, (lanes[lane] as bigint) * PRIME_2);
    sum[0] = (sum[0] ^ (((x << 31n) | (x >> 33n)) * PRIME_1)) * PRIME_1 + PRIME_4;
  }
}

/** Adds the length, and the bytes after the last whole stripe. */
function addRest(from: number, length: number): void {
  sum[0] += BigInt(length);
  let at = from;
  for (; at + WORD_BYTES <= length; at += WORD_BYTES) {
    const x = BigInt.asUintN(64, words.getBigUint64(at, true) * PRIME_2);
    sum[0] ^= ((x << 31n) | (x >> 33n)) * PRIME_1;
    sum[0] = ((sum[0] << 27n) | (sum[0] >> 37n)) * PRIME_1 + PRIME_4;
  }
  if (at + 4 <= length) {
    sum[0] ^= BigInt(words.getUint32(at, true)) * PRIME_1;
    sum[0] = ((sum[0] << 23n) | (sum[0] >> 41n)) * PRIME_2 + PRIME_3;
    at += 4;
  }
  for (; at < length; at++) {
    sum[0] ^= BigInt(words.getUint8(at)) * PRIME_5;
    sum[0] = ((sum[0] << 11n) | (sum[0] >> 53n)) * PRIME_1;
  }
}
