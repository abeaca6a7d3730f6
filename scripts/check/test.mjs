// Runs the checks and test suites of scripts/check/test-steps.mjs, and adds up their results.
//
//   node scripts/check/test.mjs quick        npm test: stops at the first step that fails
//   node scripts/check/test.mjs full         npm run test:full: the rest of the gate
//   node scripts/check/test.mjs node bun     only these steps, in this order
//   node scripts/check/test.mjs work+lint    these steps side by side. A side may be several steps: work+types,lint
//
// Prints a line for each step as it ends, its figures, the output of a step that failed, and the total. All else goes to a log.
// .ci/run and the release checks read the lines `FAILED in …`, those about skips, and the last: `N passed, N failed`.
// The exit code is 0 only if nothing failed.
import { spawn } from "node:child_process";
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";
import { stripVTControlCharacters } from "node:util";
import { generate } from "../build/generate.mjs";
import { COMPILED, ensureInstalled } from "../packages/ensure.mjs";
import { createMemoryFolder } from "./memory-folder.mjs";
import { omittedFiles } from "./test-reports.mjs";
import { describeSkips, isByDesign, NEEDS_HISTORY, reasonFor } from "./test-skips.mjs";
import { GROUPS, REPORTS, STEPS } from "./test-steps.mjs";

/**
 * @typedef {import("./test-reports.mjs").Counts} Counts
 * @typedef {import("./test-steps.mjs").Step} Step
 * @typedef {{ name: string, seconds: number, reasons: string[] } & Counts} Result
 * @typedef {{ status: number | null, stdout: string, stderr: string, output: string }} Ended `output` has both streams
 */

const BUNDLES = ".cache/bundles";
/** A step that takes longer is considered hung. */
const STEP_TIMEOUT_MS = 3_600_000;
/** The summary lists at most this many failed tests per step. */
const MOST_NAMED = 10;
const SLOWEST_SHOWN = 10;
/** How long output is awaited after a step's exit. A process that it left behind could hold its pipes open forever. */
const LAST_OUTPUT_MS = 2_000;

/** This group is run interactively, so it stops at the first failed step. */
const FAIL_FAST = "quick";

const ARGUMENTS = process.argv.slice(2);
/** Named after the first argument, so that `full` does not replace the log of `quick`. */
const LOG = `${REPORTS}/${ARGUMENTS[0]}.log`;

await main(ARGUMENTS);

/** @param {string[]} names */
async function main(names) {
  const stages = names
    .flatMap((name) => GROUPS[name] ?? [name])
    .map((stage) => stage.split("+").map((side) => side.split(",")));
  const wanted = stages.flat(2);
  if (wanted.length === 0 || !wanted.every((name) => Object.hasOwn(STEPS, name))) {
    const choice = [...Object.keys(GROUPS), ...Object.keys(STEPS)].join(", ");
    console.error(`Cannot run ${names.join(" ") || "nothing"}: choose from ${choice}`);
    process.exit(2);
  }
  const { root, env } = await ensureInstalled();
  process.chdir(root);
  generate();
  for (const cache of [COMPILED, BUNDLES]) rmSync(cache, { recursive: true, force: true });
  mkdirSync(REPORTS, { recursive: true });
  writeFileSync(LOG, "");
  console.log(`The full output is in ${LOG}`);
  const failsFast = names.includes(FAIL_FAST);
  const results = [];
  for (const stage of stages) {
    const sides = stage.map((side) => runInTurn(side, env, stage.length > 1));
    const done = (await Promise.all(sides)).flat();
    results.push(...done);
    if (failsFast && done.some(({ failed }) => failed > 0)) break;
  }
  report(results, wanted.slice(results.length));
}

/**
 * @param {string[]} names
 * @param {NodeJS.ProcessEnv} env
 * @param {boolean} isBesideOthers
 * @returns {Promise<Result[]>}
 */
async function runInTurn(names, env, isBesideOthers) {
  const results = [];
  for (const name of names) results.push(await run(name, env, isBesideOthers));
  return results;
}

/**
 * @param {string} name
 * @param {NodeJS.ProcessEnv} env
 * @param {boolean} isBesideOthers its output is then logged in one piece, at its end
 * @returns {Promise<Result>}
 */
async function run(name, env, isBesideOthers) {
  const step = /** @type {Step} */ (STEPS[name]);
  const heading = `\n== ${name}: ${step.command.join(" ")}\n`;
  if (!isBesideOthers) log(heading);
  if (step.report) rmSync(step.report, { force: true });
  const started = Date.now();
  try {
    await step.install?.();
  } catch (error) {
    // The tests that need the packages fail, and the other steps still run.
    console.error(String(error));
  }
  const temporary = step.onDisk ? null : createMemoryFolder();
  const variables = { ...env, ...step.env, ...(temporary === null ? {} : { TMPDIR: temporary }) };
  const done = await execute(step, variables, isBesideOthers ? undefined : log);
  if (temporary !== null) rmSync(temporary, { recursive: true, force: true, maxRetries: 3 });
  if (isBesideOthers) log(heading + done.output);
  const counts = judge(step, done);
  const isOnNode = step.command[0] === "node";
  const reasons = (counts.skips ?? []).map((skip) => reasonFor(skip, isOnNode));
  const result = { name, seconds: (Date.now() - started) / 1000, reasons, ...counts };
  reportStep(result, done, step.shown);
  return result;
}

/** @param {string} text */
function log(text) {
  appendFileSync(LOG, text);
}

/**
 * @param {Step} step
 * @param {NodeJS.ProcessEnv} env
 * @param {(text: string) => void} [onOutput]
 * @returns {Promise<Ended>}
 */
function execute(step, env, onOutput) {
  const [command = "", ...args] = step.command;
  // Without `./`, Bun takes a path for a filter, and searches the whole repository for it.
  const files = (step.files ?? []).map((path) => `./${path}`);
  const child = spawn(command, [...args, ...files], { env, stdio: ["ignore", "pipe", "pipe"] });
  if (step.hasLowPriority && child.pid !== undefined)
    setPriority(child.pid, Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL));
  const hung = setTimeout(() => child.kill("SIGKILL"), STEP_TIMEOUT_MS);
  const texts = { stdout: "", stderr: "", output: "" };
  /**
   * @param {"stdout" | "stderr"} stream
   * @param {string} colored
   */
  const collect = (stream, colored) => {
    const text = stripVTControlCharacters(colored);
    texts[stream] += text;
    texts.output += text;
    onOutput?.(text);
  };
  child.stdout.setEncoding("utf8").on("data", (text) => collect("stdout", text));
  child.stderr.setEncoding("utf8").on("data", (text) => collect("stderr", text));
  child.on("error", (error) => collect("stderr", `${error}\n`));
  child.on("exit", () => {
    const closePipes = () => {
      child.stdout.destroy();
      child.stderr.destroy();
    };
    setTimeout(closePipes, LAST_OUTPUT_MS).unref();
  });
  return new Promise((resolve) => {
    child.on("close", (status) => {
      clearTimeout(hung);
      resolve({ status, ...texts });
    });
  });
}

/**
 * A step that exits with an error fails, even if its report shows no failure, is missing or is truncated.
 * So does one whose report lacks a file that it was given.
 * @param {Step} step
 * @param {Ended} done
 * @returns {Counts}
 */
function judge(step, done) {
  const counts = countsOf(step, done.stdout);
  if (done.status !== 0 && counts.failed === 0) {
    const failures = [`exited with ${done.status ?? "a signal"}: see its output`];
    return { ...counts, passed: step.report ? counts.passed : 0, failed: 1, failures };
  }
  if (counts.failed > 0) return counts;
  const omitted = omittedFiles(step.files ?? [], counts);
  if (omitted.length > 0) {
    const failures = omitted.map((path) => `${path}: did not run, or has no test`);
    return { ...counts, failed: omitted.length, failures };
  }
  if (counts.passed > 0) return counts;
  const lacksHistory = counts.skips?.some((skip) => reasonFor(skip) === NEEDS_HISTORY);
  return lacksHistory ? counts : { ...counts, failed: 1, failures: ["ran no test"] };
}

/**
 * @param {Step} step
 * @param {string} stdout
 * @returns {Counts}
 */
function countsOf(step, stdout) {
  const nothing = { passed: 0, failed: 0, skipped: 0 };
  try {
    const report = step.report ? readFileSync(step.report, "utf8") : undefined;
    return step.count({ report, stdout }) ?? nothing;
  } catch (error) {
    console.error(`Cannot read the report ${step.report}: ${error}`);
    return nothing;
  }
}

/**
 * @param {Result} result
 * @param {Ended} done
 * @param {RegExp} [shown]
 */
function reportStep({ name, passed, failed, seconds, files = [], failures = [] }, done, shown) {
  const counts = `${String(passed).padStart(5)} passed, ${failed} failed`;
  const line = `${failed === 0 ? "ok  " : "FAIL"}  ${name.padEnd(18)}${counts}${seconds.toFixed(1).padStart(8)} s`;
  log(`${line}\n`);
  console.log(line);
  if (failed === 0) {
    const figures = done.stdout.split("\n").filter((text) => shown?.test(text));
    for (const text of figures) console.log(`      ${text}`);
    return;
  }
  // Both test runners describe a file's failures on stderr, and vitest lists the files that passed on stdout.
  const isOfTests = failures.some((text) => files.some(({ path }) => text.startsWith(path)));
  console.log(`\n${(isOfTests ? done.stderr : done.output).trim()}\n`);
}

/** @param {Result[]} results */
function logSlowest(results) {
  const slowest = results
    .flatMap(({ name, files = [] }) => files.map((file) => ({ ...file, step: name })))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, SLOWEST_SHOWN);
  if (slowest.length > 0) log("\nSlowest files:\n");
  for (const { seconds, path, step } of slowest)
    log(`${seconds.toFixed(1).padStart(7)} s  ${path} (${step})\n`);
}

/**
 * @param {Result[]} results
 * @param {string[]} notRun
 */
function report(results, notRun) {
  const reasons = results.flatMap((result) => result.reasons);
  logSlowest(results);
  log(["", ...describeSkips(reasons), ""].join("\n"));
  console.log("");
  // Repeat the failures, because often only the end of a long output is kept.
  for (const { name, failed, failures = [] } of results) {
    const named = failures.length === 0 && failed > 0 ? ["see its output"] : failures;
    for (const failure of named.slice(0, MOST_NAMED)) console.log(`FAILED in ${name}: ${failure}`);
  }
  console.log(`${reasons.length} skipped`);
  for (const line of describeSkips(reasons.filter((reason) => !isByDesign(reason))))
    console.log(line);
  if (notRun.length > 0) console.log(`not run: ${notRun.join(", ")}`);
  const passed = results.reduce((sum, result) => sum + result.passed, 0);
  const failed = results.reduce((sum, result) => sum + result.failed, 0);
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}
