/**
 * `npm run test:release`: runs the release checks, and prints the table of evidence
 * (docs/development/testing.md, "Before a release"). scripts/check/test-release.mjs starts this file in the repository's root.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import process from "node:process";
import { VERSION } from "../../../src/config/node-config.ts";
import { readCommandLine } from "../../support/command-line.ts";
import { execute, stopAll } from "./execute.ts";
import { History, HistoryError } from "./history.ts";
import { lackOf } from "./needs.ts";
import { type Ended, outcomeOf, Progress } from "./progress.ts";
import { clockMinutesOf, recordedMinutesOf, runSteps } from "./schedule.ts";
import type { Run, Step } from "./step.ts";
import { stepsOf } from "./steps.ts";
import {
  commitsSection,
  failuresSection,
  lacksCause,
  rowOf,
  shortHash,
  TABLE_HEAD,
} from "./table.ts";

const PAGE = "docs/development/evidence.md";
const PAGE_HEAD = `# Evidence

These are the results of [the release checks](testing.md#before-a-release), written by \`npm run test:release -- --publish\`.
A step's minutes are summed over its runs, of which two often run at once.
`;
const RECORD = "test/campaigns/evidence/record.jsonl";
const LOG_LINES_SHOWN = 20;

const names = stepsOf(false, "").map(({ name }) => name);
const values = await readCommandLine({
  name: "npm run test:release --",
  description: "Runs the release checks once for a version. Resumes, and repeats what has failed",
  options: {
    only: { type: "choices", of: names, default: names.join(), description: "Steps" },
    small: { type: "flag", description: "A small size of each step, to try it. Proves nothing" },
    again: { type: "flag", description: "Also repeat the runs that have passed" },
    cause: {
      type: "text",
      hint: "TEXT",
      description: "Only record why the one step of --only has failed, and what was done about it",
    },
    "new-candidate": { type: "flag", description: "Start again, with HEAD as the candidate" },
    list: { type: "flag", description: "Only list the steps, their times and what is missing" },
    table: { type: "flag", description: "Only print the table of the results so far" },
    publish: { type: "flag", description: `Like --table, and write it to ${PAGE}` },
  },
});

const onlyReports = values.table || values.publish;
const folder = `.cache/release/${VERSION}${values.small ? "-small" : ""}`;
mkdirSync(folder, { recursive: true });
const steps = stepsOf(values.small, folder);
const history = new History(".");
const progress = new Progress(values.small ? `${folder}/record.jsonl` : RECORD, {
  version: VERSION,
  machine: `${availableParallelism()} cores of ${cpus()[0]?.model}`,
});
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

/** A trial at the small size may run on code that is not committed. */
function testedCommit(candidate: string): string {
  if (values.small) return candidate;
  history.requireCommitted();
  return history.tested(candidate);
}

async function runChosen(): Promise<void> {
  const known = values["new-candidate"] ? undefined : progress.candidate();
  const candidate = known ?? history.head();
  const commit = testedCommit(candidate);
  if (known === undefined) progress.setCandidate(candidate);
  console.log(`The candidate is ${candidate}.\n`);
  const executeUnchanged = async (step: Step, run: Run, slot: number): Promise<Ended> => {
    const ended = await runAndTell(step, run, slot);
    // A failure goes on record in any case, so that it needs a cause.
    if (outcomeOf(step, ended).fault === null && testedCommit(candidate) !== commit)
      stop("The product changed during the checks. The same command resumes");
    return ended;
  };
  const possible = chosen.filter((step) => missing.get(step)?.length === 0);
  await runSteps(possible, values.again, { progress, commit, execute: executeUnchanged });
}

function recordCause(cause: string): void {
  const [step] = chosen;
  if (step === undefined || chosen.length > 1) stop("--cause needs --only with one step");
  if (cause.trim() === "") stop("--cause needs a text");
  if (!lacksCause(step, progress)) stop(`${step.name} has no failure without a cause`);
  progress.addCause(step, cause.trim());
  console.log(failuresSection([step], progress));
}

function publish(text: string): void {
  if (values.small) stop("Results at the small size cannot be published");
  if (progress.candidate() === undefined) stop(`The checks of ${VERSION} have not begun`);
  history.requireCommitted();
  const unexplained = steps.filter((step) => lacksCause(step, progress)).map(({ name }) => name);
  if (unexplained.length > 0) {
    stop(
      `Not published: record why these failed, with --only STEP --cause TEXT: ${unexplained.join(", ")}`,
    );
  }
  writeFileSync(PAGE, `${PAGE_HEAD}\n${text}`);
}

function captionOf(candidate: string | undefined): string {
  const size = values.small ? " **At the small size, which proves nothing.**" : "";
  const machines = progress.machines().join(", and on ") || "no machine yet";
  const commit = candidate === undefined ? "" : `, candidate ${shortHash(candidate)}`;
  const minutes = Math.ceil(recordedMinutesOf(steps, progress));
  const duration = `With the runs that go in pairs counted half, these results took ${minutes} minutes.`;
  return `Gyre ${VERSION}${commit}, on ${machines}.${size}\n${duration}`;
}

/** The table has all steps. The last line and the exit code are those of the chosen ones. */
function report(): void {
  const rows = steps.map((step) => ({ step, ...rowOf(step, progress, missing.get(step) ?? []) }));
  const candidate = progress.candidate();
  const commits = candidate === undefined || values.small ? [] : history.since(candidate);
  const table = [captionOf(candidate), "", TABLE_HEAD, ...rows.map(({ text }) => text), ""];
  const text = [...table, commitsSection(commits), failuresSection(steps, progress)].join("\n");
  writeFileSync(`${folder}/evidence.md`, text);
  if (values.publish) publish(text);
  const passed = rows.filter(({ step, isPassed }) => isPassed && chosen.includes(step)).length;
  console.log(`\n${text}\n${passed} passed, ${chosen.length - passed} failed`);
  process.exitCode = passed === chosen.length ? 0 : 1;
}

async function main(): Promise<void> {
  if (values.cause !== undefined) return recordCause(values.cause);
  if (!onlyReports) list();
  if (values.list) return;
  if (!onlyReports) await runChosen();
  report();
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => stop("Stopped. The same command resumes"));
try {
  await main();
} catch (error) {
  if (!(error instanceof HistoryError)) throw error;
  stop(error.message);
}
