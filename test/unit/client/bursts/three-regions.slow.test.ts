import { expect, test } from "bun:test";
import { runOnNewCluster } from "./burst.ts";
import { testBursts } from "./claims.ts";
import { WORKLOADS, type Workload } from "./workloads.ts";

const GEOGRAPHY = { regions: ["eu", "us", "ap"], roundTripMs: 80 };

testBursts(GEOGRAPHY);

test("a burst that needs longer than the node's timeout succeeds within the client's", async () => {
  const workload = WORKLOADS["transaction"] as Workload;
  const burst = { workload, callers: 22, isOneKey: true, hasClientForEachCall: false };
  const withoutRetries = await runOnNewCluster(GEOGRAPHY, { ...burst, options: { retries: 0 } });
  expect(withoutRetries.refused).toBeGreaterThan(0);
  expect(await runOnNewCluster(GEOGRAPHY, burst)).toEqual({
    succeeded: 22,
    refused: 0,
    unclear: {},
  });
});
