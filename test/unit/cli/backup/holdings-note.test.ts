import { expect, test } from "bun:test";
import { holdingsNote } from "../../../../src/cli/backup/holdings-note.ts";
import type { Holdings, Manifest } from "../../../../src/storage/directory/manifest.ts";

const SETTLED: Holdings = {
  layoutVersion: 7,
  isRebalancing: false,
  members: [],
  shards: 16,
  held: { count: 12, partitions: { default: "0-11" } },
  incomplete: { count: 0, partitions: {} },
};

const noteOf = (changes: Partial<Holdings>): string =>
  holdingsNote({ holdings: { ...SETTLED, ...changes } } as Manifest);

test("a node's backup tells its share of the shards, and warns only if it may be incomplete", () => {
  expect(holdingsNote({} as Manifest)).toBe("");
  expect(noteOf({})).toContain("12 of 16 shards");
  expect(noteOf({})).not.toContain("Warning");
  expect(noteOf({ isRebalancing: true })).toMatch(/Warning.*rebalance/);
  const incomplete = { count: 2, partitions: { default: "12-13" } };
  expect(noteOf({ incomplete })).toMatch(/Warning.*2 shards/);
});
