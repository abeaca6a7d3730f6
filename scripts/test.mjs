// Runs the checks and test suites, and adds up their results.
//
//   node scripts/test.mjs quick        npm test: stops at the first step that fails
//   node scripts/test.mjs full         npm run test:full: everything that `quick` leaves out
//   node scripts/test.mjs node bun     only these steps, in this order
//
// Must run on Node 18, because it starts on the machine's own Node. The last line on stdout is `N passed, N failed`.
// The exit code is 0 only if nothing failed.
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { COMPILED, ensureEdgeRuntimes, ensureInstalled } from "./ensure.mjs";
import { createMemoryFolder } from "./memory-folder.mjs";
import { countJunit, countLastLine, countVitest, oneCheck } from "./test-reports.mjs";

/**
 * @typedef {import("./test-reports.mjs").Counts} Counts
 * @typedef {import("./test-reports.mjs").Ran} Ran
 * @typedef {{ report?: string, env?: Record<string, string>, install?: () => void, onDisk?: boolean }} StepOptions
 * @typedef {{ command: string[], count: (step: Ran) => Counts | null } & StepOptions} Step
 * @typedef {{ name: string, seconds: number } & Counts} Result
 */

const REPORTS = ".cache/test";
const BUNDLES = ".cache/bundles";
/** A step that takes longer is considered hung. */
const STEP_TIMEOUT_MS = 1_800_000;
/** The summary lists at most this many failed tests per step. */
const MOST_NAMED = 10;
const SLOWEST_SHOWN = 10;
const VITEST = "node_modules/vitest/vitest.mjs";
const NODE = ["node"];
const DENO = ["deno", "run", "-A"];

/** Unit tests of the adapters, which differ from one runtime to the next. */
const ADAPTER_TESTS = ["test/contract/", "test/runtime/"];
/** The storage drivers, and one file that Bun skips. The browser tests, which Bun skips too, are left to `full`. */
const QUICK_ON_NODE = ["test/contract/", "test/released/public-names.test.ts"];
/** These use no platform API, and the simulator runs their code on Node. Only `npm run test:node` runs them there. */
const ONLY_ON_BUN = ["test/cluster/", "test/replication/"];
/** Exhaustive or long unit tests, which take a third of the time of all. `quick` leaves them out. */
const SLOW = [
  "test/cli/bulk/long-values.test.ts",
  "test/cluster/layout/layout-decisions.test.ts",
  "test/cluster/members/membership-chaos.test.ts",
  "test/deploy/deploy.test.ts",
  "test/fuzz/fuzz.test.ts",
  "test/released/released-data.test.ts",
  "test/replication/bulk/large-batches.test.ts",
  "test/runtime/embedded.test.ts",
  "test/storage/directory/crash-points.test.ts",
  "test/storage/kill.test.ts",
  "test/storage/repair/key-order.test.ts",
];
const COVERAGE = ["--coverage", "--coverage-reporter=lcov", `--coverage-dir=${REPORTS}`];
/** The remaining folders use no platform API. They run on Deno only with `npm run test:deno`. */
const FULL_ON_DENO = [
  ...["test/cli/", "test/client/", "test/dashboard/"],
  ...["test/http/", "test/released/", "test/service/", "test/storage/"],
];
const QUICK_E2E = ["test/e2e/dev.test.ts"];
/** A step of its own, because it installs more runtimes. */
const CLIENT_E2E = ["test/e2e/client-runtimes.test.ts"];
/** A step of its own, because it takes a cluster of each release through an upgrade, one after another. */
const UPGRADE_E2E = ["test/e2e/upgrade.test.ts"];
/** Hundreds of processes start in these steps, so they run a bundle (scripts/cached-bundle.ts). */
const BUNDLED = { env: { E2E_BUNDLED: "1" } };

/** These steps keep their temporary files on the real disk. The others keep them in memory, where there is room. */
const ON_DISK = { onDisk: true };
const SIMULATE = ["node", "test/simulation/main.ts", "--smoke", "--part"];

/** @type {Record<string, Step>} */
const STEPS = {
  types: { command: ["tsc", "-b"], count: oneCheck },
  lint: { command: ["biome", "check", "--error-on-warnings"], count: oneCheck },
  "dead-code": { command: ["knip"], count: oneCheck },
  bun: bun("bun", ["./test"]),
  "bun-quick": bun(
    "bun-quick",
    ["./test", ...SLOW.map((path) => `--path-ignore-patterns=${path}`)],
    COVERAGE,
  ),
  "bun-slow": bun(
    "bun-slow",
    SLOW.map((path) => `./${path}`),
  ),
  coverage: { command: ["node", "scripts/coverage.ts"], count: oneCheck },
  node: vitest("node", NODE, "unit"),
  "node-quick": vitest("node-quick", NODE, "unit", QUICK_ON_NODE),
  "node-rest": vitest("node-rest", NODE, "unit", without([...QUICK_ON_NODE, ...ONLY_ON_BUN])),
  deno: vitest("deno", DENO, "unit"),
  "deno-adapters": { ...vitest("deno-adapters", DENO, "unit", ADAPTER_TESTS), ...ON_DISK },
  "deno-rest": vitest("deno-rest", DENO, "unit", FULL_ON_DENO),
  walls: { command: ["node", "scripts/walls.ts"], count: countLastLine },
  work: { command: ["node", "test/work/main.ts"], count: countLastLine },
  sim: { command: [...SIMULATE, "schedules"], count: countLastLine },
  "sim-seeds": { command: [...SIMULATE, "seeds"], count: countLastLine },
  "e2e-quick": { ...vitest("e2e-quick", NODE, "e2e", QUICK_E2E), ...ON_DISK },
  "e2e-client": {
    ...vitest("e2e-client", NODE, "e2e", CLIENT_E2E),
    ...BUNDLED,
    install: ensureEdgeRuntimes,
  },
  "e2e-rest": {
    ...vitest("e2e-rest", NODE, "e2e", without([...QUICK_E2E, ...CLIENT_E2E, ...UPGRADE_E2E])),
    ...BUNDLED,
  },
  "e2e-upgrade": { ...vitest("e2e-upgrade", NODE, "e2e", UPGRADE_E2E), ...BUNDLED },
  conformance: {
    command: ["node", "scripts/conformance.mjs", "--short"],
    count: countLastLine,
    ...BUNDLED,
  },
};

const STATIC_CHECKS = ["types", "lint", "dead-code"];

/** @type {Record<string, string[]>} */
const GROUPS = {
  quick: [...STATIC_CHECKS, "bun-quick", "coverage", "node-quick", "work", "sim", "e2e-quick"],
  full: [
    ...["walls", "bun-slow", "node-rest", "deno-adapters", "deno-rest", "sim-seeds"],
    ...["e2e-client", "e2e-rest", "e2e-upgrade", "conformance"],
  ],
  ok: [...STATIC_CHECKS, "bun-quick", "sim"],
  e2e: ["e2e-quick", "e2e-client", "e2e-rest", "e2e-upgrade"],
};

/** These groups are run interactively, so they stop at the first failed step. */
const FAIL_FAST = ["quick", "ok"];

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
  for (const cache of [COMPILED, BUNDLES]) rmSync(cache, { recursive: true, force: true });
  mkdirSync(REPORTS, { recursive: true });
  const failsFast = names.some((name) => FAIL_FAST.includes(name));
  const results = [];
  for (const { name, step } of steps) {
    const result = { name, ...run(name, step, env) };
    results.push(result);
    if (failsFast && result.failed > 0) break;
  }
  report(results, wanted.slice(results.length));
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
  try {
    step.install?.();
  } catch (error) {
    // The tests that need the packages fail, and the other steps still run.
    console.error(String(error));
  }
  const [command = "", ...args] = step.command;
  const keep = step.count === countLastLine;
  const temporary = step.onDisk ? null : createMemoryFolder();
  const done = spawnSync(command, args, {
    env: { ...env, ...step.env, ...(temporary === null ? {} : { TMPDIR: temporary }) },
    encoding: "utf8",
    maxBuffer: 1 << 30,
    stdio: ["ignore", keep ? "pipe" : "inherit", "inherit"],
    timeout: STEP_TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  if (temporary !== null) rmSync(temporary, { recursive: true, force: true, maxRetries: 3 });
  if (keep) process.stdout.write(done.stdout ?? "");
  if (done.error) console.error(String(done.error));
  return { seconds: (Date.now() - started) / 1000, ...judge(step, done) };
}

/**
 * A step that exits with an error fails, even if its report shows no failure, is missing or is truncated.
 * @param {Step} step
 * @param {{ status: number | null, stdout: string | null }} done
 * @returns {Counts}
 */
function judge(step, done) {
  const counts = countsOf(step, done.stdout ?? "");
  if (done.status !== 0 && counts.failed === 0) {
    const failures = [`exited with ${done.status ?? "a signal"}: see its output`];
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

/** @param {Result[]} results */
function reportSlowest(results) {
  const slowest = results
    .flatMap(({ name, files = [] }) => files.map((file) => ({ ...file, step: name })))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, SLOWEST_SHOWN);
  if (slowest.length > 0) console.log("\nSlowest files:");
  for (const { seconds, path, step } of slowest)
    console.log(`${seconds.toFixed(1).padStart(7)} s  ${path} (${step})`);
}

/**
 * @param {Result[]} results
 * @param {string[]} notRun
 */
function report(results, notRun) {
  reportSlowest(results);
  console.log("");
  // Repeat the failures, because often only the end of a long log is kept.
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
  if (notRun.length > 0) console.log(`not run: ${notRun.join(", ")}`);
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}

/**
 * The vitest arguments that leave these files and folders out.
 * @param {string[]} paths a folder ends with a slash
 */
function without(paths) {
  return paths.map((path) => `--exclude=${path.endsWith("/") ? `${path}**` : path}`);
}

/**
 * @param {string} name
 * @param {string[]} files the arguments that select files
 * @param {string[]} flags
 * @returns {Step}
 */
function bun(name, files, flags = []) {
  const report = `${REPORTS}/${name}.xml`;
  return {
    command: [
      ...["bun", "test", "--only-failures", "--path-ignore-patterns=test/e2e/**", ...files],
      // A process for each core, which loads the modules once for all its files.
      ...["--parallel", "--no-isolate"],
      // As in vitest.config.ts.
      ...["--timeout=60000", "--preload=./test/support/property-seed.ts"],
      ...["--reporter=junit", `--reporter-outfile=${report}`, ...flags],
    ],
    report,
    count: countJunit,
  };
}

/**
 * @param {string} name
 * @param {string[]} runtime
 * @param {string} project
 * @param {string[]} files the vitest arguments that select files; none for all
 * @returns {Step}
 */
function vitest(name, runtime, project, files = []) {
  const report = `${REPORTS}/${name}.json`;
  return {
    command: [
      ...runtime,
      VITEST,
      "run",
      ...files,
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
