/**
 * A burst on a healthy cluster succeeds, or is refused clearly, and retries do not make it worse. No fault is injected:
 * whole nodes and the default client meet nothing but each other's load.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Geography } from "../../../support/regional-clients.ts";
import { type Burst, BurstCluster, runOnNewCluster } from "./burst.ts";
import { WORKLOADS } from "./workloads.ts";

const CROWDS = [10, 200].flatMap((callers) => [
  { title: `${callers} callers that share a client`, callers, hasClientForEachCall: false },
  { title: `${callers} callers with a client each`, callers, hasClientForEachCall: true },
]);
/** Of the successes of the same burst without retries. */
const SHARE_MIN = 0.9;

async function expectClearResults(geography: Geography, burst: Burst): Promise<void> {
  const { succeeded, refused, unclear } = await runOnNewCluster(geography, burst);
  expect(unclear).toEqual({});
  // Without a refusal, no client could have done better.
  if (refused === 0) return;
  const withoutRetries = await runOnNewCluster(geography, { ...burst, options: { retries: 0 } });
  expect(succeeded).toBeGreaterThanOrEqual(SHARE_MIN * withoutRetries.succeeded);
}

/** Declares the tests of every workload and crowd. */
export function testBursts(geography: Geography): void {
  let cluster: BurstCluster;
  beforeAll(async () => {
    cluster = await BurstCluster.start(geography);
  });
  afterAll(() => cluster.stop());

  for (const [name, workload] of Object.entries(WORKLOADS)) {
    for (const { title, ...crowd } of CROWDS) {
      test(`${name} on distinct keys succeeds for ${title}`, async () => {
        const tally = await cluster.run({ ...crowd, workload, isOneKey: false });
        expect(tally).toEqual({ succeeded: crowd.callers, refused: 0, unclear: {} });
      });

      test(`${name} on one key succeeds or is refused clearly for ${title}`, () =>
        expectClearResults(geography, { ...crowd, workload, isOneKey: true }));
    }
  }
}
