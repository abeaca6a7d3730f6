/** npm run campaign -- sim-checkpoints [--only NAME,NAME] [--seeds N] [--combinations N]: exit code 1 on any violation. */
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import { createSystemHasher } from "../../../runtimes/system/system-hasher.ts";
import { readCommandLine } from "../../support/command-line.ts";
import { systemDriver } from "../../support/sqlite-drivers.ts";
import { runScenario, SCENARIOS } from "./scenarios.ts";

const names = SCENARIOS.map(({ name }) => name);
const values = await readCommandLine({
  name: "npm run campaign -- sim-checkpoints",
  description: "Crashes real SQLite at every step of a checkpoint in the background",
  options: {
    only: { type: "choices", of: names, default: names.join(), description: "The scenarios" },
    seeds: { type: "count", default: 1, description: "Runs of each, with different writes" },
    first: { type: "count", default: 1, min: 0, description: "The first seed" },
    combinations: {
      type: "count",
      default: 16,
      description: "Combinations of surviving blocks at each crash point",
    },
    json: { type: "flag", hidden: true, description: "Only the violations, as one list" },
  },
});
const driver = await systemDriver();
const system = { driver, files: createSystemFiles(driver), hasher: await createSystemHasher() };
const { combinations, json } = values;
const found: { readonly seed: number }[] = [];
let runs = 0;
for (let seed = values.first; seed < values.first + values.seeds; seed++) {
  for (const scenario of SCENARIOS.filter(({ name }) => values.only.includes(name))) {
    const { violations, states } = runScenario(system, scenario, { seed, combinations });
    runs++;
    found.push(...violations.map((violation) => ({ ...violation, seed })));
    const verdict = violations.map(({ checker, text }) => `VIOLATED ${checker}: ${text}`)[0];
    if (!json) console.log(`${scenario.name} seed=${seed} states=${states} ${verdict ?? "ok"}`);
  }
  if (json && found.length > 0) break;
}
console.log(json ? JSON.stringify(found) : `${runs - found.length} passed, ${found.length} failed`);
process.exitCode = json || found.length === 0 ? 0 : 1;
