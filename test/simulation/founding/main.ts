/** npm run campaign -- sim-founders [--only NAME,NAME] [--seeds N] [--first M] [--trace]: exit code 1 on any violation. */
import { createSystemHasher } from "../../../runtimes/system/system-hasher.ts";
import { readCommandLine } from "../../support/command-line.ts";
import { type FoundingName, runFounding } from "./run-founding.ts";
import { FOUNDING_SCHEDULES } from "./schedules.ts";

const names: FoundingName[] = ["random", ...FOUNDING_SCHEDULES.map(({ name }) => name)];
const values = await readCommandLine({
  name: "npm run campaign -- sim-founders",
  description: "Starts nodes with the same --founders, and checks that they form one cluster",
  options: {
    only: { type: "choices", of: names, default: "random", description: "The worlds to run" },
    seeds: { type: "count", default: 100, description: "Runs of each" },
    first: { type: "count", default: 1, min: 0, description: "The first seed" },
    trace: { type: "flag", description: "Print every event" },
    json: { type: "flag", hidden: true, description: "Only the first violation, in a list" },
  },
});
const hasher = await createSystemHasher();
const print = (line: string): boolean => process.stdout.write(`${line}\n`);
const runs = values.only.flatMap((name) =>
  Array.from({ length: values.seeds }, (_, at) => ({ name, seed: values.first + at })),
);
const reached = new Map<string, number>();
let failed = 0;
for (const { name, seed } of runs) {
  const world = await runFounding(name, seed, hasher, values.trace);
  for (const line of world.trace.lines ?? []) print(line);
  for (const state of world.reached) reached.set(state, (reached.get(state) ?? 0) + 1);
  const [first] = world.violations;
  if (first === undefined) continue;
  failed++;
  if (values.json) {
    print(JSON.stringify([{ ...first, seed }]));
    break;
  }
  print(`${name} seed=${seed} VIOLATED ${first.checker}: ${first.text}`);
  print(
    `  replay: npm run campaign -- sim-founders --only ${name} --first ${seed} --seeds 1 --trace`,
  );
}
if (!values.json) {
  for (const [state, worlds] of [...reached].sort()) print(`${state}: ${worlds} worlds`);
  print(`${runs.length - failed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
} else if (failed === 0) print("[]");
