/**
 * A slab allocator for small byte arrays. V8 allocates off-heap memory for each array above 64 bytes, and for each
 * smaller one that native code reads. At about twenty arrays per put, that took a fifth of all CPU time (perf: malloc,
 * free, sweeping of array buffers). A view into a slab costs only a small object. One live view retains its whole slab,
 * so long-lived and short-lived arrays use separate slabs.
 */
export class Slab {
  readonly #slabBytes: number;
  readonly #largestBytes: number;
  #buffer: ArrayBuffer;
  #at = 0;

  /** Requests above `largestBytes` get an array of their own. */
  constructor(slabBytes: number, largestBytes: number) {
    this.#slabBytes = slabBytes;
    this.#largestBytes = largestBytes;
    this.#buffer = new ArrayBuffer(slabBytes);
  }

  /** Returns zeroed bytes. Never use their `buffer`: it is shared. */
  take(length: number): Uint8Array {
    if (length > this.#largestBytes) return new Uint8Array(length);
    if (this.#at + length > this.#slabBytes) {
      this.#buffer = new ArrayBuffer(this.#slabBytes);
      this.#at = 0;
    }
    const bytes = new Uint8Array(this.#buffer, this.#at, length);
    this.#at += length;
    return bytes;
  }

  copy(bytes: Uint8Array): Uint8Array {
    // Unlike `take`, this does not zero the array first.
    if (bytes.length > this.#largestBytes) return new Uint8Array(bytes);
    const copied = this.take(bytes.length);
    copied.set(bytes);
    return copied;
  }
}

/** A longer array costs more to fill than to allocate. */
const SCRATCH_BYTES = 1024;
const scratch = new Uint8Array(SCRATCH_BYTES);
/** One view for each length, because creating a view takes longer than filling it. */
const scratchViews = new Array<Uint8Array | undefined>(SCRATCH_BYTES + 1).fill(undefined);

/** Space for the input of one hash. It holds old bytes, and the next call of this function overwrites it. */
export function scratchBytes(length: number): Uint8Array {
  if (length > SCRATCH_BYTES) return new Uint8Array(length);
  scratchViews[length] ??= scratch.subarray(0, length);
  return scratchViews[length];
}

/** For bytes that do not outlive the request: heads, texts, rows being written to disk. */
export const passingBytes = new Slab(4096, 512);

/** For values and keys, which stay in the cache or in lists. A slab is no larger than the cache cost of two records. */
export const keptBytes = new Slab(2048, 256);

/** For bodies of peer requests and responses. */
export const bodyBytes = new Slab(65_536, 16_384);
