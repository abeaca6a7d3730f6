/** The main scenarios, with few combinations of surviving blocks. `npm run campaign -- sim-checkpoints` tries far more. */
import { expect, test } from "bun:test";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { systemDriver } from "../../support/sqlite-drivers.ts";
import { runScenario, SCENARIOS } from "./scenarios.ts";
import { STAGES } from "./trial.ts";

const driver = await systemDriver();
const system = { driver, files: createSystemFiles(driver), hasher: await createTestHasher() };
const WRITES = ["a commit", "the copy into the database", "the erasure of the header"];

for (const scenario of SCENARIOS.filter(({ isRare }) => isRare !== true)) {
  test(`no crash loses an acknowledged write: ${scenario.name}`, () => {
    const isSteady = scenario.name === "steady";
    const options = { seed: 1, combinations: isSteady ? 4 : 1 };
    const { violations, crashedAt } = runScenario(system, scenario, options);
    expect(violations).toEqual([]);
    const wanted = isSteady ? [...STAGES, ...WRITES] : ["a commit"];
    expect(wanted.filter((point) => !crashedAt.has(point))).toEqual([]);
  });
}
