import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { SHORT_BYTES_MAX, shortXxHash64 } from "../../../../src/core/base/short-xxhash.ts";
import { createTestHasher } from "../../../support/hasher.ts";

test("the hash of short inputs agrees with hash-wasm at every length", async () => {
  const reference = await createTestHasher();
  const longest = fc.uint8Array({ minLength: SHORT_BYTES_MAX, maxLength: SHORT_BYTES_MAX });
  const extremes = [0, 0xff].map((byte) => new Uint8Array(SHORT_BYTES_MAX).fill(byte));
  for (const whole of [...extremes, ...(await fc.sample(longest, { numRuns: 20, seed: 1 }))]) {
    // Longest first, so that each input follows a longer one, whose bytes must not count.
    const inputs = Array.from({ length: SHORT_BYTES_MAX + 1 }, (_, from) => whole.subarray(from));
    expect(inputs.map(shortXxHash64)).toEqual(inputs.map(reference.hash64));
  }
});
