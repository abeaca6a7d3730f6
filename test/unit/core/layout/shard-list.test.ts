import { expect, test } from "bun:test";
import { rangesText, shardListText } from "../../../../src/core/layout/shard-list.ts";

test("consecutive partitions are written as ranges", () => {
  expect(rangesText([0, 1, 2, 3, 7, 9, 10])).toBe("0-3,7,9-10");
});

test("a message shortens a long list of shards", () => {
  const even = rangesText(Array.from({ length: 8_192 }, (_, at) => 2 * at));
  const text = shardListText({ partitions: { default: even, n1: "5" } });
  expect(text).toMatch(/,60,62,\.\.\. n1\/5$/);
});
