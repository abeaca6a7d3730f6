import { expect, test } from "bun:test";
import { RecentMap } from "../../../../src/core/collections/recent-map.ts";

test("a recent map is bounded, and a deleted entry never returns", () => {
  const map = new RecentMap<number>(4);
  for (const [i, key] of [..."abcdc"].entries()) map.set(key, i);
  expect([..."abcd"].map((key) => map.get(key))).toEqual([undefined, undefined, 4, 3]);
  map.delete("c");
  expect(map.get("c")).toBeUndefined();
});
