import type { Hasher } from "../../core/base/hasher.ts";
import { scratchBytes } from "../../core/base/slab.ts";
import { writeU32 } from "../../core/encoding/big-endian.ts";

/**
 * A row's 128-bit digest as four signed 32-bit words, most significant first. A byte array would take ten times its
 * size in memory, and the Merkle trees sum digests word by word.
 */
export interface RowDigest {
  readonly w0: number;
  readonly w1: number;
  readonly w2: number;
  readonly w3: number;
}

export const DIGEST_BYTES = 16;
/** Namespace (4 bytes) and key length (2 bytes), after the secret. */
const FIXED_BYTES = 6;

/**
 * Computes keyed row digests. Without the secret, a client that chooses keys and values cannot make two rows or sums of
 * rows collide. A secret prefix is enough because BLAKE3 resists length extension (its paper, section 6).
 */
export class RowDigester {
  readonly #hasher: Hasher;
  readonly #secret: Uint8Array;

  constructor(hasher: Hasher, secret: Uint8Array) {
    this.#hasher = hasher;
    this.#secret = secret;
  }

  /** `head` includes the hashes of the values. Node-local state (sequence, minted) is not part of the digest. */
  digest(namespace: number, key: Uint8Array, head: Uint8Array): RowDigest {
    const at = this.#secret.length;
    const bytes = scratchBytes(at + FIXED_BYTES + key.length + head.length);
    bytes.set(this.#secret);
    writeU32(bytes, at, namespace);
    bytes[at + 4] = key.length >>> 8;
    bytes[at + 5] = key.length;
    bytes.set(key, at + FIXED_BYTES);
    bytes.set(head, at + FIXED_BYTES + key.length);
    return digestFromBytes(this.#hasher.hash128(bytes));
  }
}

export function digestFromBytes(bytes: Uint8Array, at = 0): RowDigest {
  return {
    w0: wordAt(bytes, at),
    w1: wordAt(bytes, at + 4),
    w2: wordAt(bytes, at + 8),
    w3: wordAt(bytes, at + 12),
  };
}

/** 16 bytes, big-endian. */
export function digestToBytes(digest: RowDigest): Uint8Array {
  const bytes = new Uint8Array(DIGEST_BYTES);
  writeDigest(bytes, 0, digest);
  return bytes;
}

export function writeDigest(bytes: Uint8Array, at: number, digest: RowDigest): void {
  writeU32(bytes, at, digest.w0);
  writeU32(bytes, at + 4, digest.w1);
  writeU32(bytes, at + 8, digest.w2);
  writeU32(bytes, at + 12, digest.w3);
}

export function equalDigests(a: RowDigest, b: RowDigest): boolean {
  return a.w0 === b.w0 && a.w1 === b.w1 && a.w2 === b.w2 && a.w3 === b.w3;
}

function wordAt(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at] as number) << 24) |
    ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) |
    (bytes[at + 3] as number)
  );
}
