/** A short run of `npm run campaign -- applications`. */
import { expect, test } from "bun:test";
import { runApplications } from "../campaigns/applications/run.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";

test("default clients and all adapters lose nothing, and no call fails, beside a rolling restart", async () => {
  const parts = await runApplications({
    runtime: E2E_RUNTIME,
    // One more than the replication factor, so that some writes are forwarded.
    nodes: 4,
    roundTripMs: 40,
    seed: 1,
    stories: 16,
    restarts: 1,
    callsPerStep: 250,
  });
  expect(parts.map(({ title, faults }) => [title, faults])).toEqual([
    ["sessions and limits", []],
    ["plain keys", []],
  ]);
});
