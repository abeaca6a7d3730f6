import { expect, test } from "bun:test";
import { PIECES_REMEMBERED_MAX } from "../../../../src/core/base/limits.ts";
import { RecentPieces } from "../../../../src/replication/replica/recent-pieces.ts";
import type { LargeValues } from "../../../../src/storage/contract/large-values.ts";

const LENGTH = 100_000;

function pieces(): { readonly recent: RecentPieces; readonly reads: number[] } {
  const reads: number[] = [];
  const read: LargeValues["read"] = (_value, at, length) => {
    reads.push(at);
    return Promise.resolve(new Uint8Array(length).fill(at));
  };
  const values = { read } as LargeValues;
  return { recent: new RecentPieces({ values }), reads };
}

const value = { name: "a".repeat(24), node: null };

/** Memory is given back in a later microtask. */
async function settled(): Promise<void> {
  for (let i = 0; i < 5; i++) await Promise.resolve();
}

test("a piece is read once for two owners, and its memory stays until both responses are written", async () => {
  const { recent, reads } = pieces();
  const first = recent.take(value, 7, LENGTH);
  const bytes = await first.bytes;
  first.release();
  await settled();
  const second = recent.take(value, 7, LENGTH);
  expect(await second.bytes).toBe(bytes);
  expect(bytes.length).toBe(LENGTH);
  expect(reads).toEqual([7]);
  second.release();
  await settled();
  expect(bytes.length).toBe(0);
  expect((await recent.take(value, 7, LENGTH).bytes)[0]).toBe(7);
});

test("an unshared piece is freed when it is evicted, but not while its response is being written", async () => {
  const { recent } = pieces();
  const answered = recent.take(value, 0, LENGTH);
  const slow = recent.take(value, 1, LENGTH);
  const [one, other] = [await answered.bytes, await slow.bytes];
  answered.release();
  for (let at = 2; at < PIECES_REMEMBERED_MAX + 2; at++) recent.take(value, at, LENGTH);
  await settled();
  expect([one.length, other.length]).toEqual([0, LENGTH]);
  slow.release();
  await settled();
  expect(other.length).toBe(0);
});
