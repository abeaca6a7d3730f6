/** npm run campaign -- client-differential [--seeds N] [--first M] [--trace]: exit code 1 on any violation. */
import { readCommandLine } from "../../support/command-line.ts";
import { violationsOf } from "./checker.ts";
import { COVERING_SEEDS, Coverage } from "./coverage.ts";
import { runScenario, type SeedRecord } from "./run.ts";
import { scenarioOf } from "./scenario.ts";

const COMMAND = "npm run campaign -- client-differential";

const values = await readCommandLine({
  name: COMMAND,
  description:
    "Makes the same calls alone, waiting and in batches while things fail, and compares them",
  options: {
    seeds: { type: "count", default: 200, description: "How many" },
    first: { type: "count", default: 1, min: 0, description: "The first seed" },
    trace: { type: "flag", description: "Print every request, outcome and violation" },
  },
});
const print = (line: string): boolean => process.stdout.write(`${line}\n`);

function printTrace({ scenario: { calls, ...settings }, ways }: SeedRecord): void {
  print(JSON.stringify(settings));
  for (const { way, exchanges, calls: records } of ways) {
    for (const { sentMs, line, operations } of exchanges) {
      const carried = operations.map(({ call, met }) => `c${call}${met ? ` (${met})` : ""}`);
      print(`${way}: ${sentMs.toFixed(1)} ${line} ${carried.join(" ")}`);
    }
    for (const [id, { outcomes }] of records.entries())
      for (const { endedMs, text } of outcomes)
        print(`${way}: ${endedMs.toFixed(1)} c${id} ${calls[id]?.name} -> ${text}`);
  }
}

const coverage = new Coverage();
let failed = 0;
for (let seed = values.first; seed < values.first + values.seeds; seed++) {
  const scenario = scenarioOf(seed);
  const record = await runScenario(scenario).catch((cause: unknown) => {
    throw new Error(`Cannot run seed ${seed}`, { cause });
  });
  if (values.trace) printTrace(record);
  coverage.add(record);
  const violations = violationsOf(record);
  if (violations.length === 0) continue;
  failed++;
  const oneOfEach = new Map(violations.map((violation) => [violation.rule, violation])).values();
  for (const { rule, way, text } of values.trace ? violations : oneOfEach)
    print(`seed=${seed} (${scenario.trouble.kind}) VIOLATED "${rule}", ${way}: ${text}`);
  print(`  replay: ${COMMAND} --first ${seed} --seeds 1 --trace`);
}
const missing = values.seeds >= COVERING_SEEDS ? coverage.missing() : [];
if (!values.trace)
  for (const [fact, seeds] of [...coverage.counts].sort()) print(`${fact}: ${seeds} seeds`);
for (const fact of missing) print(`NOT REACHED: ${fact}`);
print(`${values.seeds - failed} passed, ${failed} failed`);
process.exitCode = failed + missing.length === 0 ? 0 : 1;
