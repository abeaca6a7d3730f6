/** A 64-bit hash as two unsigned 32-bit halves: JavaScript numbers are exact only to 53 bits. */
export interface Hash64 {
  readonly hi: number;
  readonly lo: number;
}

export interface Hash64Parts {
  add(bytes: Uint8Array): void;
  /** Call once, after the last part. */
  end(): Hash64;
}

/** Synchronous, deterministic, and identical on all runtimes, which supply both algorithms. */
export interface Hasher {
  /** xxHash64 with seed 0. Not cryptographic: an attacker who chooses the input can produce collisions. */
  hash64(bytes: Uint8Array): Hash64;
  /** Streaming hash64. Several streams may be open at once. */
  hash64InParts(): Hash64Parts;
  /** The first 16 bytes of BLAKE3: cryptographic. With a secret in front of the bytes it is a keyed hash. */
  hash128(bytes: Uint8Array): Uint8Array;
}
