// The steps of scripts/check/test.mjs, and which of them each command runs.
// A test file's name and folder alone decide its steps (test-files.mjs). test/unit/project/gate.test.ts fails for a file without one.
import { ensureEdgeRuntimes } from "../packages/ensure.mjs";
import {
  hasTag,
  isAdapter,
  isAlsoOnNode,
  isEndToEnd,
  isIn,
  isLogic,
  isUnit,
  TEST_FILES,
} from "./test-files.mjs";
import { countJunit, countLastLine, countVitest, oneCheck } from "./test-reports.mjs";

/**
 * @typedef {import("./test-reports.mjs").Counts} Counts
 * @typedef {import("./test-reports.mjs").Ran} Ran
 * @typedef {(path: string) => boolean} Selection
 * @typedef {object} Step
 * @property {string[]} command
 * @property {(step: Ran) => Counts | null} count
 * @property {string[]} [files] test files, which are appended to the command. Each must appear in the report
 * @property {string} [report]
 * @property {Record<string, string>} [env]
 * @property {() => Promise<unknown>} [install]
 * @property {RegExp} [shown] lines of its output that are printed even if it passes
 * @property {boolean} [onDisk]
 * @property {boolean} [hasLowPriority]
 */

export const REPORTS = ".cache/test";
const VITEST = "node_modules/vitest/vitest.mjs";
const NODE = ["node"];
const DENO = ["deno", "run", "-A"];
const COVERAGE = ["--coverage", "--coverage-reporter=lcov", `--coverage-dir=${REPORTS}`];
const SIMULATE = ["node", "test/simulation/main.ts"];

/** Hundreds of processes start in these steps, so they run a bundle (scripts/build/cached-bundle.ts). */
const BUNDLED = { env: { E2E_BUNDLED: "1" } };
/** These steps keep their temporary files on the real disk. The others keep them in memory, where there is room. */
const ON_DISK = { onDisk: true };
/** For steps that use the processor time which the tests beside them leave. */
const LOW_PRIORITY = { hasLowPriority: true };

/** @type {Selection} */
const isSlow = (path) => hasTag(path, "slow");
/** @type {Selection} */
const isContract = (path) => isIn(path, ["contract"]);
/** @type {Selection} */
const isDev = (path) => path === "test/e2e/dev.test.ts";
/** @type {Selection} */
const isEdge = (path) => hasTag(path, "edge");
/** @type {Selection} */
const isAlone = (path) => hasTag(path, "alone");

/** @type {Record<string, Step>} */
export const STEPS = {
  types: { command: ["tsc", "-b"], count: oneCheck },
  lint: { command: ["biome", "check", "--error-on-warnings"], count: oneCheck },
  "dead-code": { command: ["knip"], count: oneCheck },
  bun: bun("bun", () => true, COVERAGE),
  "bun-quick": bun("bun-quick", (path) => !isSlow(path)),
  "bun-slow": bun("bun-slow", isSlow),
  coverage: { command: ["node", "scripts/check/coverage.ts"], count: oneCheck },
  node: unit("node", NODE, () => true),
  "node-contract": unit("node-contract", NODE, isContract),
  "node-platform": unit("node-platform", NODE, (path) => isAlsoOnNode(path) && !isContract(path)),
  "node-https": {
    ...unit("node-https", NODE, (path) => isIn(path, ["runtimes"])),
    env: { TEST_HTTPS: "1" },
  },
  deno: unit("deno", DENO, () => true),
  "deno-adapters": { ...unit("deno-adapters", DENO, isAdapter), ...ON_DISK },
  "deno-platform": unit("deno-platform", DENO, (path) => !isLogic(path) && !isAdapter(path)),
  layers: { command: ["node", "scripts/check/layers.ts"], count: countLastLine },
  size: { command: ["node", "test/campaigns/work/client-size.ts"], count: oneCheck, shown: /KiB/ },
  work: {
    command: ["node", "test/campaigns/work/main.ts"],
    count: countLastLine,
    shown: / calls: /,
  },
  "work-routing": {
    command: ["node", "test/campaigns/work/routing.ts"],
    count: countLastLine,
    ...LOW_PRIORITY,
  },
  "sim-quick": {
    command: [...SIMULATE, "--profile", "smoke", "--seeds", "16", "--jobs", "1"],
    count: countLastLine,
  },
  "sim-schedules": {
    command: [...SIMULATE, "--smoke", "--part", "schedules"],
    count: countLastLine,
    ...LOW_PRIORITY,
  },
  "sim-seeds": {
    command: [...SIMULATE, "--smoke", "--part", "seeds"],
    count: countLastLine,
    ...LOW_PRIORITY,
  },
  "e2e-dev": { ...endToEnd("e2e-dev", isDev), ...ON_DISK },
  "e2e-edge": { ...endToEnd("e2e-edge", isEdge), ...BUNDLED, install: ensureEdgeRuntimes },
  "e2e-alone": { ...endToEnd("e2e-alone", isAlone, ["--no-file-parallelism"]), ...BUNDLED },
  "e2e-rest": {
    ...endToEnd("e2e-rest", (path) => !isDev(path) && !isEdge(path) && !isAlone(path)),
    ...BUNDLED,
  },
};

/**
 * Steps that are joined by `+` run side by side. One uses the time that the other leaves, and at most one opens ports.
 * Either side may be several steps, joined by commas, which run one after another.
 * @type {Record<string, string[]>}
 */
export const GROUPS = {
  quick: ["types+lint", "dead-code+node-contract", "bun-quick+sim-quick", "size,work+e2e-dev"],
  full: [
    "bun-slow,node-platform,deno-adapters+sim-seeds,work-routing",
    "e2e-edge+sim-schedules",
    "e2e-alone",
    "e2e-rest",
  ],
  e2e: ["e2e-dev", "e2e-edge", "e2e-alone", "e2e-rest"],
};

/**
 * @param {string} name
 * @param {Selection} isSelected among the unit tests
 * @param {string[]} flags
 * @returns {Step}
 */
function bun(name, isSelected, flags = []) {
  const report = `${REPORTS}/${name}.xml`;
  return {
    command: [
      ...["bun", "test", "--only-failures"],
      // A process for each core, which loads the modules once for all its files.
      ...["--parallel", "--no-isolate"],
      // As in vitest.config.ts.
      ...["--timeout=300000", "--preload=./test/support/property-seed.ts"],
      ...["--reporter=junit", `--reporter-outfile=${report}`, ...flags],
    ],
    files: TEST_FILES.filter(isUnit).filter(isSelected),
    report,
    count: countJunit,
  };
}

/**
 * @param {string} name
 * @param {string[]} runtime
 * @param {Selection} isSelected among the unit tests
 * @returns {Step}
 */
function unit(name, runtime, isSelected) {
  return vitest(name, runtime, ["--project=unit"], TEST_FILES.filter(isUnit).filter(isSelected));
}

/**
 * @param {string} name
 * @param {Selection} isSelected among the end-to-end tests
 * @param {string[]} flags
 * @returns {Step}
 */
function endToEnd(name, isSelected, flags = []) {
  const files = TEST_FILES.filter(isEndToEnd).filter(isSelected);
  return vitest(name, NODE, ["--project=e2e", ...flags], files);
}

/**
 * @param {string} name
 * @param {string[]} runtime
 * @param {string[]} flags
 * @param {string[]} files
 * @returns {Step}
 */
function vitest(name, runtime, flags, files) {
  const report = `${REPORTS}/${name}.json`;
  return {
    command: [
      ...[...runtime, VITEST, "run", ...flags],
      // scripts/check/test-skips.mjs finds the reason for a skip by the test's line.
      "--includeTaskLocation",
      ...["--reporter=default", "--reporter=json", `--outputFile.json=${report}`],
    ],
    files,
    report,
    count: countVitest,
  };
}
