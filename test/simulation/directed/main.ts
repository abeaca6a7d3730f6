/** npm run campaign -- sim-directed [--only NAME,NAME] [--seeds N] [--first M] [--trace]: exit code 1 on any violation. */
import { createSystemHasher } from "../../../runtimes/system/system-hasher.ts";
import { readCommandLine } from "../../support/command-line.ts";
import { runSchedule, runSchedules, SCHEDULES } from "./run-schedule.ts";

const names = SCHEDULES.map(({ name }) => name);
const values = await readCommandLine({
  name: "npm run campaign -- sim-directed",
  description: "Plays orders of events in which only one rule prevents harm",
  options: {
    only: {
      type: "choices",
      of: names,
      default: names.join(),
      description: "The schedules to play",
    },
    seeds: { type: "count", default: 1, description: "Runs of each, with different delays" },
    first: { type: "count", default: 1, min: 0, description: "The first seed" },
    trace: { type: "flag", description: "Print every event" },
    json: {
      type: "flag",
      hidden: true,
      description: "Only the violations, one line per run, until a seed has some",
    },
  },
});
const hasher = await createSystemHasher();
const chosen = SCHEDULES.filter(({ name }) => values.only.includes(name));
if (values.json) {
  for (const schedule of chosen) {
    for (let seed = values.first; seed < values.first + values.seeds; seed++) {
      const { violations } = await runSchedule(schedule, seed, hasher);
      process.stdout.write(`${JSON.stringify(violations)}\n`);
      if (violations.length > 0) break;
    }
  }
} else {
  let failed = 0;
  for (let seed = values.first; seed < values.first + values.seeds; seed++) {
    failed += await runSchedules(chosen, seed, hasher, values.trace);
  }
  process.stdout.write(`${chosen.length * values.seeds - failed} passed, ${failed} failed\n`);
  process.exitCode = failed === 0 ? 0 : 1;
}
