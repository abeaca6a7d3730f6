/** A short form of `npm run campaign -- backup`. */
import { expect, test } from "bun:test";
import { backUpAndRestore } from "../campaigns/cluster-backup.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";

test("six nodes are backed up under load during a rebalance, and restored onto one and onto three", async () => {
  const { compared, faults } = await backUpAndRestore({
    ...{
      runtime: E2E_RUNTIME,
      keys: 3_000,
      largeBytes: [300_000, 3_000_000],
      say: () => undefined,
    },
    flags: ["--partitions", "64", "--copy-bytes-per-second", "64KiB"],
  });
  expect(faults).toEqual([]);
  expect(compared).toBeGreaterThan(3_002);
});
