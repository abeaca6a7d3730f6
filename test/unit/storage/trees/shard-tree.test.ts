import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { RowDigest } from "../../../../src/storage/contract/row-digest.ts";
import { addDigests, ShardTree, ZERO_DIGEST } from "../../../../src/storage/trees/shard-tree.ts";

const LEAVES = 64;

function digestOf(seed: number): RowDigest {
  const word = (n: number): number => Math.imul(seed * 4 + n, 0x9e3779b1) | 0;
  return { w0: word(1), w1: word(2), w2: word(3), w3: word(4) };
}

/** Rows as (leaf, seed): few of them at times, so that the tree lists them, and many at others. */
const ROWS = fc.array(fc.tuple(fc.nat(LEAVES - 1), fc.nat(1000)), { maxLength: 3 * LEAVES });

function treeOf(rows: readonly (readonly [number, number])[]): ShardTree {
  const tree = new ShardTree(LEAVES);
  for (const [leaf, seed] of rows) tree.add(leaf, digestOf(seed));
  return tree;
}

/** The same without a tree. */
function sumOf(rows: readonly (readonly [number, number])[], from: number, to: number): RowDigest {
  return rows
    .filter(([leaf]) => leaf >= from && leaf < to)
    .reduce((sum, [, seed]) => addDigests(sum, digestOf(seed)), ZERO_DIGEST);
}

describe("the tree of a shard", () => {
  test("has the sum of each range of leaves, whether few of them have rows or many", async () => {
    await fc.assert(
      fc.property(ROWS, (rows) => {
        const tree = treeOf(rows);
        expect(tree.root()).toEqual(sumOf(rows, 0, LEAVES));
        for (let leaf = 0; leaf < LEAVES; leaf++) {
          expect(tree.sum(leaf, leaf + 1)).toEqual(sumOf(rows, leaf, leaf + 1));
        }
        expect(tree.sum(8, 24)).toEqual(sumOf(rows, 8, 24));
        const low = tree.lowSums(16, 4, 8);
        for (let child = 0; child < 4; child++) {
          const { w2, w3 } = sumOf(rows, 16 + child * 8, 24 + child * 8);
          const words = new DataView(low.buffer, child * 8, 8);
          expect([words.getInt32(0), words.getInt32(4)]).toEqual([w2, w3]);
        }
      }),
      { seed: 18, numRuns: 60 },
    );
  });

  test("equals another with the same rows, however it came to them", async () => {
    await fc.assert(
      fc.property(ROWS, ROWS, (rows, gone) => {
        const tree = treeOf([...gone, ...rows]);
        for (const [leaf, seed] of gone) tree.subtract(leaf, digestOf(seed));
        const fresh = treeOf(rows);
        expect([tree.equals(fresh), fresh.equals(tree)]).toEqual([true, true]);
        expect(tree.isZero).toBe(rows.length === 0);
        tree.add(5, digestOf(7));
        expect([tree.equals(fresh), fresh.equals(tree)]).toEqual([false, false]);
      }),
      { seed: 18, numRuns: 60 },
    );
  });

  test("takes memory for the rows that it has, and never more than for all leaves", () => {
    const tree = new ShardTree(1024);
    const all = 1024 * 16;
    tree.add(3, digestOf(1));
    expect(tree.bytes).toBeLessThan(all / 100);
    for (let leaf = 0; leaf < 1024; leaf++) {
      tree.add(leaf, digestOf(leaf));
      expect(tree.bytes).toBeLessThanOrEqual(all + 16);
    }
  });
});
