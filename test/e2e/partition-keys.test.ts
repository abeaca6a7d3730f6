/** A short form of `npm run campaign -- partition-keys`. */
import { expect, test } from "bun:test";
import { tryLargePartitionKey } from "../campaigns/partition-keys.ts";

test("a partition key survives a missed write, a rebalance, a backup, verify and two restores", async () => {
  // It starts over a dozen processes, and Bun starts them fastest.
  const options = { runtime: "bun", keys: 300, say: () => undefined } as const;
  expect(await tryLargePartitionKey(options)).toHaveLength(7);
});
