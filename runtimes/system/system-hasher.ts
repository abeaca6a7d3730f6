import { createBLAKE3, createXXHash64, type IHasher } from "hash-wasm";
import { shortXxHash64 } from "../../src/core/base/short-xxhash.ts";
import type { Env } from "../../src/env/env.ts";

type Hash64 = ReturnType<Env["hasher"]["hash64"]>;
type Hash64Parts = ReturnType<Env["hasher"]["hash64InParts"]>;

const DIGEST_BITS = 128;
/** hash-wasm is faster from about here. */
const PURE_BYTES_MAX = 256;

/** Bun's native xxHash64 takes 35 ns for a key, against 185 in WebAssembly. */
interface BunApi {
  readonly Bun?: { readonly hash: { readonly xxHash64: (bytes: Uint8Array) => bigint } };
}

/**
 * xxHash64 with seed 0 and BLAKE3, with identical results on all runtimes. All calls share one WebAssembly state per
 * algorithm, which is safe because init, update and digest run synchronously.
 */
export async function createSystemHasher(): Promise<Env["hasher"]> {
  const blake3 = await createBLAKE3(DIGEST_BITS);
  const xxhash = await createXXHash64();
  return {
    hash64: bunHash64() ?? portableHash64(xxhash),
    hash64InParts: () => hashInParts(xxhash),
    hash128: (bytes) => blake3.init().update(bytes).digest("binary"),
  };
}

function portableHash64(state: IHasher): Env["hasher"]["hash64"] {
  return (bytes) =>
    bytes.length <= PURE_BYTES_MAX ? shortXxHash64(bytes) : hash64Of(state.init().update(bytes));
}

/** Saves the state between parts, because other hashes use the shared instance meanwhile. */
function hashInParts(state: IHasher): Hash64Parts {
  let kept = state.init().save();
  return {
    add: (bytes) => {
      kept = state.load(kept).update(bytes).save();
    },
    end: () => hash64Of(state.load(kept)),
  };
}

function hash64Of(state: IHasher): Hash64 {
  const digest = state.digest("binary");
  return { hi: word(digest, 0), lo: word(digest, 4) };
}

function bunHash64(): Env["hasher"]["hash64"] | null {
  const { Bun } = globalThis as unknown as BunApi;
  if (Bun === undefined) return null;
  const { xxHash64 } = Bun.hash;
  const halves = new DataView(new ArrayBuffer(8));
  return (bytes) => {
    halves.setBigUint64(0, xxHash64(bytes));
    return { hi: halves.getUint32(0), lo: halves.getUint32(4) };
  };
}

/** The canonical form of xxHash64 is big-endian. */
function word(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)) >>>
    0
  );
}
