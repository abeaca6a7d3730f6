// Runs what a change must pass and adds up what the suites really counted.
//
//   node scripts/test.mjs all          everything (npm test)
//   node scripts/test.mjs ok           the gate (npm run ok)
//   node scripts/test.mjs node bun     only these steps, in this order
//
// Plain JavaScript that Node 18 understands: it starts on whatever Node the machine has. The last line on stdout is
// `N passed, N failed`; the exit code is 0 only if nothing failed.
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { COMPILED, ensureInstalled } from "./ensure.mjs";
import { countJunit, countLastLine, countVitest, oneCheck } from "./test-reports.mjs";

/**
 * @typedef {import("./test-reports.mjs").Counts} Counts
 * @typedef {import("./test-reports.mjs").Ran} Ran
 * @typedef {{ command: string[], report?: string, count: (step: Ran) => Counts | null }} Step
 */

const REPORTS = ".cache/test";
/** A step that has not ended by then hangs. */
const STEP_TIMEOUT_MS = 900_000;
/** Failed tests of one step that the summary names. */
const MOST_NAMED = 10;
const VITEST = "node_modules/vitest/vitest.mjs";

/** @type {Record<string, Step>} */
const STEPS = {
  types: { command: ["tsc", "-b"], count: oneCheck },
  lint: { command: ["biome", "check", "--error-on-warnings"], count: oneCheck },
  "dead-code": { command: ["knip"], count: oneCheck },
  node: vitest("node", ["node"], "unit"),
  bun: {
    command: [
      ...["bun", "test", "--only-failures", "--path-ignore-patterns=test/e2e/**", "./test"],
      // A process for each core, which loads the modules once for all its files.
      ...["--parallel", "--no-isolate"],
      // As in vitest.config.ts.
      ...["--timeout=60000", "--preload=./test/support/property-seed.ts"],
      ...["--reporter=junit", `--reporter-outfile=${REPORTS}/bun.xml`],
      ...["--coverage", "--coverage-reporter=lcov", `--coverage-dir=${REPORTS}`],
    ],
    report: `${REPORTS}/bun.xml`,
    count: countJunit,
  },
  coverage: { command: ["node", "scripts/coverage.ts"], count: oneCheck },
  deno: vitest("deno", ["deno", "run", "-A"], "unit"),
  // The floors below know no platform: they run on Node and Bun each time, and on Deno with `npm run test:deno`.
  "deno-platform": vitest("deno-platform", ["deno", "run", "-A"], "unit", [
    ...["test/cli", "test/client", "test/contract", "test/dashboard", "test/http"],
    ...["test/released", "test/runtime", "test/storage"],
  ]),
  walls: { command: ["node", "scripts/walls.ts"], count: countLastLine },
  sim: { command: ["node", "test/simulation/main.ts", "--smoke"], count: countLastLine },
  e2e: vitest("e2e", ["node"], "e2e"),
};

/** @type {Record<string, string[]>} */
const GROUPS = {
  ok: ["types", "lint", "dead-code", "node", "sim"],
  all: [
    "types",
    "lint",
    "dead-code",
    "walls",
    "node",
    "bun",
    "coverage",
    "deno-platform",
    "sim",
    "e2e",
  ],
};

main(process.argv.slice(2));

/** @param {string[]} names */
function main(names) {
  const wanted = names.flatMap((name) => GROUPS[name] ?? [name]);
  const steps = wanted.flatMap((name) => {
    const step = STEPS[name];
    return step === undefined ? [] : [{ name, step }];
  });
  if (steps.length === 0 || steps.length < wanted.length) {
    const choice = [...Object.keys(GROUPS), ...Object.keys(STEPS)].join(", ");
    console.error(`Cannot run ${names.join(" ") || "nothing"}: choose from ${choice}`);
    process.exit(2);
  }
  const { root, env } = ensureInstalled();
  process.chdir(root);
  rmSync(COMPILED, { recursive: true, force: true });
  mkdirSync(REPORTS, { recursive: true });
  report(steps.map(({ name, step }) => ({ name, ...run(name, step, env) })));
}

/**
 * @param {string} name
 * @param {Step} step
 * @param {NodeJS.ProcessEnv} env
 */
function run(name, step, env) {
  console.log(`\n== ${name}: ${step.command.join(" ")}`);
  if (step.report) rmSync(step.report, { force: true });
  const started = Date.now();
  const [command = "", ...args] = step.command;
  const keep = step.count === countLastLine;
  const done = spawnSync(command, args, {
    env,
    encoding: "utf8",
    maxBuffer: 1 << 30,
    stdio: ["ignore", keep ? "pipe" : "inherit", "inherit"],
    timeout: STEP_TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  if (keep) process.stdout.write(done.stdout ?? "");
  if (done.error) console.error(String(done.error));
  return { seconds: (Date.now() - started) / 1000, ...judge(step, done) };
}

/**
 * A step that ends badly counts as failed even if its report says that every test passed, or is missing or cut off.
 * @param {Step} step
 * @param {{ status: number | null, stdout: string | null }} done
 * @returns {Counts}
 */
function judge(step, done) {
  const counts = countsOf(step, done.stdout ?? "");
  if (done.status !== 0 && counts.failed === 0) {
    const failures = [`it ended with ${done.status ?? "a signal"}: see its output`];
    return { ...counts, passed: step.report ? counts.passed : 0, failed: 1, failures };
  }
  return counts.passed + counts.failed === 0 ? { ...counts, failed: 1 } : counts;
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

/** @param {({ name: string, seconds: number } & Counts)[]} results */
function report(results) {
  console.log("");
  // Of a long log often only the end is kept.
  for (const { name, failures = [] } of results) {
    for (const failure of failures.slice(0, MOST_NAMED))
      console.log(`FAILED in ${name}: ${failure}`);
  }
  let passed = 0;
  let failed = 0;
  for (const result of results) {
    passed += result.passed;
    failed += result.failed;
    const skipped = result.skipped > 0 ? `, ${result.skipped} skipped` : "";
    console.log(
      `${result.name.padEnd(14)} ${result.passed} passed, ${result.failed} failed${skipped}   ${result.seconds.toFixed(1)} s`,
    );
  }
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}

/**
 * @param {string} name
 * @param {string[]} runtime
 * @param {string} project
 * @param {string[]} folders none for all
 * @returns {Step}
 */
function vitest(name, runtime, project, folders = []) {
  const report = `${REPORTS}/${name}.json`;
  return {
    command: [
      ...runtime,
      VITEST,
      "run",
      ...folders,
      "--project",
      project,
      "--reporter=default",
      "--reporter=json",
      `--outputFile.json=${report}`,
    ],
    report,
    count: countVitest,
  };
}
