/** The first seeds of `npm run campaign -- client-differential`, which can replay each with a trace. */
import { expect, test } from "bun:test";
import { violationsOf } from "../../campaigns/client-differential/checker.ts";
import { Coverage, GATE_SEEDS } from "../../campaigns/client-differential/coverage.ts";
import { runScenario } from "../../campaigns/client-differential/run.ts";
import { scenarioOf } from "../../campaigns/client-differential/scenario.ts";

test("waiting and batching change neither what a call does nor what it reports, while things fail", async () => {
  const coverage = new Coverage();
  for (let seed = 1; seed <= GATE_SEEDS; seed++) {
    const record = await runScenario(scenarioOf(seed));
    expect({ seed, violations: violationsOf(record) }).toEqual({ seed, violations: [] });
    coverage.add(record);
  }
  expect(coverage.missing()).toEqual([]);
});
