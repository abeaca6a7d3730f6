/** Values and assertions that the checks share. This file also runs inside workerd. */
import assert from "node:assert/strict";
import type { ReadableStream as WorkerStream } from "@cloudflare/workers-types/index.ts";

export const MIB = 1024 * 1024;
export const ALL_BYTES = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));

export const nowSeconds = (): number => Math.floor(Date.now() / 1000);

/** `count` names in ascending order. */
export const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, index) => prefix + String(index).padStart(5, "0"));

/** Asserts that `expiration` is in whole Unix seconds, `ttlSeconds` after a put made since `startSeconds`. */
export function assertExpiry(
  expiration: number | undefined,
  startSeconds: number,
  ttlSeconds: number,
): void {
  const putSeconds = Number(expiration) - ttlSeconds;
  // Clients and servers may round either way.
  const fits = putSeconds >= startSeconds - 1 && putSeconds <= nowSeconds() + 2;
  assert.ok(
    Number.isInteger(expiration) && fits,
    `expiration is ${expiration}; expected ${ttlSeconds} s after about ${startSeconds}`,
  );
}

/** Like deepEqual, without a diff of thousands of lines. */
export function assertSameKeys(listed: readonly string[], expected: readonly string[]): void {
  assert.ok(
    listed.join() === expected.join(),
    `listed ${listed.length} keys; expected ${expected.length}, in order`,
  );
}

/** A stream of unknown length, which workerd sends in chunks. */
export function streamOf(parts: readonly Uint8Array[]): WorkerStream {
  const left = [...parts];
  const stream = new ReadableStream({
    pull: (sink) => (left.length > 0 ? sink.enqueue(left.shift()) : sink.close()),
  });
  return stream as unknown as WorkerStream;
}
