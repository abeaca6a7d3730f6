/**
 * `npm run test:release`: runs the release checks, and prints the table of evidence
 * (docs/development/testing.md, "Before a release"). scripts/test-release.mjs starts this file in the repository's root.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import process from "node:process";
import { VERSION } from "../../src/config/node-config.ts";
import { readCommandLine } from "../support/command-line.ts";
import { codeOf, type Digests, digestsOf, readProduct } from "./digests.ts";
import { execute, stopAll } from "./execute.ts";
import { lackOf } from "./needs.ts";
import { type Ended, outcomeOf, Progress } from "./progress.ts";
import { clockMinutesOf, recordedMinutesOf, runSteps } from "./schedule.ts";
import { SCOPES, type Scope } from "./scopes.ts";
import type { Run, Step } from "./step.ts";
import { stepsOf } from "./steps.ts";
import { rowOf, TABLE_HEAD } from "./table.ts";

const PAGE = "docs/development/evidence.md";
const PAGE_HEAD = `# Evidence

These are the results of [the release checks](testing.md#before-a-release), written by \`npm run test:release -- --publish\`.
A step's minutes are summed over its runs, of which two often run at once.
`;
const RECORD = "test/evidence/record.jsonl";
const LOG_LINES_SHOWN = 20;

const names = stepsOf(false, "").map(({ name }) => name);
const values = await readCommandLine({
  name: "npm run test:release --",
  description:
    "Runs the release checks. Resumes where it stopped, and repeats what a change concerns",
  options: {
    only: { type: "choices", of: names, default: names.join(), description: "Steps" },
    small: { type: "flag", description: "A small size of each step, to try it. Proves nothing" },
    again: { type: "flag", description: "Also repeat the runs that have passed" },
    list: { type: "flag", description: "Only list the steps, their times and what is missing" },
    table: { type: "flag", description: "Only print the table of the results so far" },
    publish: { type: "flag", description: `Like --table, and write it to ${PAGE}` },
  },
});

const onlyReports = values.table || values.publish;
const folder = `.cache/release/${VERSION}${values.small ? "-small" : ""}`;
mkdirSync(folder, { recursive: true });
const steps = stepsOf(values.small, folder);
const product = readProduct(".");
const digests = new Map(
  steps.flatMap((step) =>
    step.runs.map((run) => [run, digestsOf(product, SCOPES[step.name] as Scope, run.name)]),
  ),
);
const progress = new Progress(
  values.small ? `${folder}/record.jsonl` : RECORD,
  { version: VERSION, machine: `${availableParallelism()} cores of ${cpus()[0]?.model}` },
  (run) => digests.get(run) as Digests,
);
const chosen = steps.filter(({ name }) => values.only.includes(name));
const missing = new Map(
  chosen.map((step) => [step, step.needs.flatMap((need) => lackOf(need) ?? [])]),
);

function list(): void {
  for (const [{ name, minutes, what }, lacks] of missing) {
    const lack = lacks.length === 0 ? "" : ` (MISSING: ${lacks.join(", ")})`;
    console.log(`${name.padEnd(19)}${minutes.toFixed(1).padStart(5)} min  ${what}${lack}`);
  }
  const total = Math.ceil(clockMinutesOf(chosen));
  console.log(
    `About ${total} minutes on the clock, at full size on two cores: many runs go in pairs. Logs: ${folder}\n`,
  );
}

async function runAndTell(step: Step, run: Run, slot: number): Promise<Ended> {
  const title = `${step.name} ${run.name}`;
  const log = `${folder}/${step.name}-${run.name}-${progress.attemptsOf(run).length + 1}.log`;
  console.log(`== ${title}: ${run.command.join(" ")}`);
  const ended = await execute(run, log, slot);
  if (codeOf(readProduct(".")) !== codeOf(product))
    stop("The code changed during the checks. The same command resumes");
  const { fault } = outcomeOf(step, ended);
  if (fault === null) console.log(`passed: ${title}, ${ended.seconds.toFixed(0)} s`);
  else {
    console.log(ended.output.trimEnd().split("\n").slice(-LOG_LINES_SHOWN).join("\n"));
    console.log(`FAILED in ${title}: ${fault} (${log})`);
  }
  return ended;
}

/** The runs in progress leave no result. */
function stop(why: string): never {
  stopAll();
  console.error(why);
  process.exit(1);
}

/** The table has all steps. The last line and the exit code are those of the chosen ones. */
function report(): void {
  const rows = steps.map((step) => ({ step, ...rowOf(step, progress, missing.get(step) ?? []) }));
  const size = values.small ? " **At the small size, which proves nothing.**" : "";
  const machines = progress.machines().join(", and on ") || "no machine yet";
  const minutes = Math.ceil(recordedMinutesOf(steps, progress));
  const duration = `With the runs that go in pairs counted half, these results took ${minutes} minutes.`;
  const caption = `Gyre ${VERSION}, on ${machines}.${size}\n${duration}`;
  const table = [caption, "", TABLE_HEAD, ...rows.map(({ text }) => text), ""].join("\n");
  writeFileSync(`${folder}/evidence.md`, table);
  if (values.publish) writeFileSync(PAGE, `${PAGE_HEAD}\n${table}`);
  const passed = rows.filter(({ step, isPassed }) => isPassed && chosen.includes(step)).length;
  console.log(`\n${table}\n${passed} passed, ${chosen.length - passed} failed`);
  process.exitCode = passed === chosen.length ? 0 : 1;
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => stop("Stopped. The same command resumes"));
if (!onlyReports) list();
if (!values.list) {
  const possible = chosen.filter((step) => missing.get(step)?.length === 0);
  if (!onlyReports) await runSteps(possible, values.again, { progress, execute: runAndTell });
  report();
}
