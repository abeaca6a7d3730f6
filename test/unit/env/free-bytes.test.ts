import { expect, test } from "bun:test";
import { bodyBytes, keptBytes, passingBytes } from "../../../src/core/base/slab.ts";
import { freeBytes } from "../../../src/env/free-bytes.ts";

test("a large array is freed immediately, along with the rest of its buffer", () => {
  const whole = new Uint8Array(300_000);
  const view = whole.subarray(24);
  freeBytes(view);
  expect(view.length).toBe(0);
  expect(whole.buffer.byteLength).toBe(0);
});

test("a view into a shared slab is not freed, nor are its neighbours", () => {
  const shared = [
    new Uint8Array(300_000).subarray(0, 200_000),
    Buffer.from("a".repeat(3_000)),
    bodyBytes.take(16_384),
    keptBytes.take(256),
    passingBytes.take(512),
  ];
  for (const bytes of shared) {
    const { length } = bytes;
    freeBytes(bytes);
    expect(bytes.length).toBe(length);
  }
});
