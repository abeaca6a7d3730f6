// Not by name: an old Node, which lacks `hash`, would fail here before it can be told which version is needed.
import * as nodeCrypto from "node:crypto";
import type { Crypto } from "../../src/env/crypto.ts";

/** SHA-256 sizes. */
const BLOCK_BYTES = 64;
const HASH_BYTES = 32;

/**
 * HMAC (RFC 2104) from two one-shot hashes. Node's createHmac allocates a key object, which makes it four times as slow
 * (14 us against 3.8), and every peer request needs four MACs.
 */
function hmacSha256(key: Uint8Array, ...parts: readonly Uint8Array[]): Uint8Array {
  const { inner: innerPad, outer } = padsOf(key);
  let length = BLOCK_BYTES;
  for (const part of parts) length += part.length;
  const inner = length < scratch.length ? scratchOf(length) : new Uint8Array(length);
  inner.set(innerPad);
  let at = BLOCK_BYTES;
  for (const part of parts) {
    inner.set(part, at);
    at += part.length;
  }
  writeSha256(inner, outer, BLOCK_BYTES);
  return sha256(outer);
}

/** Gets the digest as a binary string: for 100 bytes Node takes 0.3 us that way, and 1.1 us with a Buffer. */
function writeSha256(bytes: Uint8Array, target: Uint8Array, at: number): void {
  const text = nodeCrypto.hash("sha256", bytes, "binary");
  for (let i = 0; i < HASH_BYTES; i++) target[at + i] = text.charCodeAt(i);
}

function sha256(bytes: Uint8Array): Uint8Array {
  const hashed = new Uint8Array(HASH_BYTES);
  writeSha256(bytes, hashed, 0);
  return hashed;
}

interface Pads {
  readonly inner: Uint8Array;
  /** Followed by space for the inner hash. Reuse is safe, because nothing runs between filling and hashing it. */
  readonly outer: Uint8Array;
}

/** Keys are long-lived, so their pads are cached until the key is garbage-collected. */
const pads = new WeakMap<Uint8Array, Pads>();
/** Fits a frame of a peer stream. */
const scratch = new Uint8Array(17 * 1024);
const VIEWS_MAX = 1024;
const views: Uint8Array[] = [];

/** Caches one view per length, because creating a view takes longer than filling it. */
function scratchOf(length: number): Uint8Array {
  if (length >= VIEWS_MAX) return scratch.subarray(0, length);
  views[length] ??= scratch.subarray(0, length);
  return views[length];
}

/** REQUIRES: the bytes of a key never change. */
function padsOf(key: Uint8Array): Pads {
  const known = pads.get(key);
  if (known !== undefined) return known;
  const block = key.length > BLOCK_BYTES ? nodeCrypto.hash("sha256", key, "buffer") : key;
  const inner = new Uint8Array(BLOCK_BYTES);
  const outer = new Uint8Array(BLOCK_BYTES + HASH_BYTES);
  for (let i = 0; i < BLOCK_BYTES; i++) {
    const byte = block[i] ?? 0;
    inner[i] = byte ^ 0x36;
    outer[i] = byte ^ 0x5c;
  }
  const made = { inner, outer };
  pads.set(key, made);
  return made;
}

/** node:crypto exists, synchronous and native, on Node, Bun and Deno alike. */
export const systemCrypto: Crypto = {
  sha256,
  sha256InParts: () => {
    const sum = nodeCrypto.createHash("sha256");
    return { add: (bytes) => void sum.update(bytes), end: () => new Uint8Array(sum.digest()) };
  },
  hmacSha256,
  hkdfSha256: (key, salt, info, bytes) =>
    new Uint8Array(nodeCrypto.hkdfSync("sha256", key, salt, info, bytes)),
  equal: (a, b) => a.byteLength === b.byteLength && nodeCrypto.timingSafeEqual(a, b),
};
