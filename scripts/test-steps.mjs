// The steps of scripts/test.mjs, and which of them each command runs. Must run on Node 18.
// What is slow and least likely to catch a fault moves from `quick` to `full`, and from there to test/evidence/steps.ts.
import { ensureEdgeRuntimes } from "./ensure.mjs";
import { countJunit, countLastLine, countVitest, oneCheck } from "./test-reports.mjs";

/**
 * @typedef {import("./test-reports.mjs").Counts} Counts
 * @typedef {import("./test-reports.mjs").Ran} Ran
 * @typedef {{ report?: string, env?: Record<string, string>, install?: () => Promise<void>, onDisk?: boolean,
 *   leavesOut?: string[], timeoutMs?: number, hasLowPriority?: boolean }} StepOptions
 * @typedef {{ command: string[], count: (step: Ran) => Counts | null } & StepOptions} Step
 */

export const REPORTS = ".cache/test";
const VITEST = "node_modules/vitest/vitest.mjs";
const NODE = ["node"];
const DENO = ["deno", "run", "-A"];

/** Unit tests of the adapters, which differ from one runtime to the next. */
const ADAPTER_TESTS = ["test/contract/", "test/runtime/"];
/** The storage drivers. The other tests that Bun skips are left to `full`. */
const QUICK_ON_NODE = ["test/contract/"];
/** These use no platform API, and the simulator runs their code on Node. The gate and the release checks run them only on Bun. */
const ONLY_ON_BUN = [
  "test/cluster/",
  "test/core/",
  "test/properties/",
  "test/replication/",
  "test/service/",
  "test/simulation/",
];
/** These check the repository's text, so a second runtime would only repeat them. */
const TEXT_TESTS = ["test/documents.test.ts", "test/tidy.test.ts"];
/** Long unit tests. `quick` leaves them out, and `full` runs most of them on Bun. */
const SLOW = ".slow.test.ts";
const CRASH_POINTS = `test/storage/directory/crash-points${SLOW}`;
/** `full` runs the slow tests of files and sockets on Node too. The others test logic, or take minutes. */
const SLOW_ONLY_ON_BUN = [
  `test/*${SLOW}`,
  `test/!(released|runtime|storage)/**/*${SLOW}`,
  CRASH_POINTS,
];
/**
 * Of these, only the release checks run on Bun. The gate runs the first five on Node. It covers the subjects of the
 * others by their quick tests, the simulator and end-to-end tests.
 */
const ON_BUN_BEFORE_RELEASE = [
  `test/released/released-data${SLOW}`,
  `test/storage/directory/failed-reads${SLOW}`,
  `test/storage/repair/key-order${SLOW}`,
  `test/storage/rows/namespace-sizes${SLOW}`,
  `test/storage/space/database-renewal${SLOW}`,
  `test/cluster/**/*${SLOW}`,
  `test/replication/**/*${SLOW}`,
  `test/cli/doctor/doctor${SLOW}`,
];
/**
 * Bun without its last optimizing compiler, and with garbage collection on one thread. The workers keep all cores busy
 * anyway, and short tests then need about 15 % less processor time. The release checks use Bun's defaults.
 */
const LEAN_BUN = {
  env: { BUN_JSC_useFTLJIT: "0", BUN_JSC_useConcurrentGC: "0", BUN_JSC_numberOfGCMarkers: "1" },
};
const COVERAGE = ["--coverage", "--coverage-reporter=lcov", `--coverage-dir=${REPORTS}`];
/** The other folders that use platform APIs. The rest runs on Deno only with `npm run test:deno`. */
const PLATFORM_TESTS = [
  "test/backup/",
  "test/cli/",
  "test/client/",
  "test/dashboard/",
  "test/http/",
  "test/import/",
  "test/program/",
  "test/released/",
  "test/service/",
  "test/setup/",
  "test/storage/",
];
const QUICK_E2E = ["test/e2e/dev.test.ts"];
/** A step of its own, because it installs more runtimes. */
const CLIENT_E2E = ["test/e2e/client-runtimes.test.ts", "test/e2e/worker-example.test.ts"];
/** A step of its own, because it takes a cluster of each release through an upgrade, one after another. */
const ROLLING_UPGRADE_E2E = ["test/e2e/upgrade.test.ts"];
/** Only `test:release` and `test:e2e` run all of them. */
const UPGRADE_E2E = [
  ...ROLLING_UPGRADE_E2E,
  "test/e2e/machines-released.test.ts",
  "test/e2e/transactions-released.test.ts",
];
/** These have failed by chance beside other clusters, so they run one at a time with the machine to themselves. */
const ALONE_E2E = ["test/e2e/copied-directory.test.ts", "test/e2e/region-down.test.ts"];
const OWN_E2E_STEPS = [...ALONE_E2E, ...QUICK_E2E, ...CLIENT_E2E, ...UPGRADE_E2E];
/** Only `test:release` and `test:e2e` run these files. The first four are short forms of campaigns. */
const LONG_E2E_FILES = [
  "test/e2e/cluster-backup.test.ts",
  "test/e2e/kill-loop.test.ts",
  "test/e2e/partition-keys.test.ts",
  "test/e2e/resize.test.ts",
  "test/e2e/simulator-replay.test.ts",
  "test/e2e/backup-resume-released.test.ts",
  "test/e2e/backups-during-rebalance.test.ts",
  "test/e2e/documented-ring.test.ts",
  "test/e2e/kubernetes.test.ts",
  "test/e2e/package.test.ts",
  "test/e2e/partition-keys-released.test.ts",
  "test/e2e/released-commands.test.ts",
  "test/e2e/restore-points-released.test.ts",
  "test/e2e/rolling-restart.test.ts",
  "test/e2e/transactions-released-nodes.test.ts",
];
/**
 * Likewise single tests, by patterns for their names. A shorter test of the same subject stays in the gate.
 * A test that stores data for the later tests of its file cannot be listed here.
 */
const LONG_E2E_TESTS = {
  "test/e2e/campaigns.test.ts": [
    "is never served, and repaired from the others",
    "lose acknowledged writes with durability=process",
    "lose no large value, and tear none",
    "within three starts after many flipped bits",
  ],
  "test/e2e/large-values.test.ts": ["large values on bun"],
  "test/e2e/peer-tls.test.ts": [
    "a running cluster is switched to certificates",
    "a cluster switches to auto and rotates its secret",
  ],
  "test/e2e/released-clients.test.ts": ["concurrent updates by the client of 0.(2.0.watch|[3-9])"],
  "test/e2e/siblings.test.ts": ["never see more than two siblings in 10000 rewrites"],
  "test/e2e/watch-command.test.ts": ["at a node of version 0.2.0 it asks for an upgrade"],
};
/** The gate upgrades from the newest release. It still opens the data of all (test/released/). */
const OLDER_UPGRADES = ["a cluster of 0.[1234].0(.watch)? is upgraded"];
/** Hundreds of processes start in these steps, so they run a bundle (scripts/cached-bundle.ts). */
const BUNDLED = { env: { E2E_BUNDLED: "1" } };

/** These steps keep their temporary files on the real disk. The others keep them in memory, where there is room. */
const ON_DISK = { onDisk: true };
/** For the steps that run a whole suite, which the gate only runs in parts. */
const WHOLE_SUITE = { timeoutMs: 7_200_000 };
/** For steps that use the processor time which the tests beside them leave. */
const LOW_PRIORITY = { hasLowPriority: true };
const SIMULATE = ["node", "test/simulation/main.ts"];

/** @type {Record<string, Step>} */
export const STEPS = {
  types: { command: ["tsc", "-b"], count: oneCheck },
  lint: { command: ["biome", "check", "--error-on-warnings"], count: oneCheck },
  "dead-code": { command: ["knip"], count: oneCheck },
  bun: bun("bun", ["./test"], COVERAGE),
  "bun-quick": { ...bun("bun-quick", ["./test", ...ignoring([`**/*${SLOW}`])]), ...LEAN_BUN },
  "bun-slow": { ...bun("bun-slow", [SLOW, ...ignoring(ON_BUN_BEFORE_RELEASE)]), ...LEAN_BUN },
  coverage: { command: ["node", "scripts/coverage.ts"], count: oneCheck },
  node: { ...vitest("node", NODE, "unit"), ...WHOLE_SUITE },
  "node-quick": vitest("node-quick", NODE, "unit", QUICK_ON_NODE),
  "node-rest": vitest(
    "node-rest",
    NODE,
    "unit",
    without([...QUICK_ON_NODE, ...ONLY_ON_BUN, ...TEXT_TESTS, ...SLOW_ONLY_ON_BUN]),
  ),
  "node-crash-points": vitest("node-crash-points", NODE, "unit", [CRASH_POINTS]),
  deno: { ...vitest("deno", DENO, "unit"), ...WHOLE_SUITE },
  "deno-adapters": { ...vitest("deno-adapters", DENO, "unit", ADAPTER_TESTS), ...ON_DISK },
  "deno-rest": vitest("deno-rest", DENO, "unit", PLATFORM_TESTS),
  "node-https": {
    ...vitest("node-https", NODE, "unit", ["test/runtime/"]),
    env: { TEST_HTTPS: "1" },
  },
  walls: { command: ["node", "scripts/layers.ts"], count: countLastLine },
  work: { command: ["node", "test/work/main.ts"], count: countLastLine },
  "work-routing": {
    command: ["node", "test/work/routing.ts"],
    count: countLastLine,
    ...LOW_PRIORITY,
  },
  "sim-quick": {
    command: [...SIMULATE, "--profile", "smoke", "--seeds", "16", "--jobs", "1"],
    count: countLastLine,
  },
  sim: {
    command: [...SIMULATE, "--smoke", "--part", "schedules"],
    count: countLastLine,
    ...LOW_PRIORITY,
  },
  "sim-seeds": {
    command: [...SIMULATE, "--smoke", "--part", "seeds"],
    count: countLastLine,
    ...LOW_PRIORITY,
  },
  "e2e-quick": { ...vitest("e2e-quick", NODE, "e2e", QUICK_E2E), ...ON_DISK },
  "e2e-client": { ...e2e("e2e-client", CLIENT_E2E), install: ensureEdgeRuntimes },
  "e2e-alone": e2e("e2e-alone", [...ALONE_E2E, "--no-file-parallelism"]),
  "e2e-rest": e2e(
    "e2e-rest",
    without([...OWN_E2E_STEPS, ...LONG_E2E_FILES]),
    Object.values(LONG_E2E_TESTS).flat(),
  ),
  "e2e-long": e2e("e2e-long", [...LONG_E2E_FILES, ...Object.keys(LONG_E2E_TESTS)]),
  "e2e-rest-all": { ...e2e("e2e-rest-all", without(OWN_E2E_STEPS)), ...WHOLE_SUITE },
  "e2e-upgrade": e2e("e2e-upgrade", UPGRADE_E2E),
  "e2e-upgrade-short": e2e("e2e-upgrade-short", ROLLING_UPGRADE_E2E, OLDER_UPGRADES),
};

/**
 * Steps that are joined by `+` run side by side. One uses the time that the other leaves, and at most one opens ports.
 * Either side may be several steps, joined by commas, which run one after another.
 * @type {Record<string, string[]>}
 */
export const GROUPS = {
  quick: ["types+lint", "dead-code+node-quick", "bun-quick+sim-quick", "work+e2e-quick"],
  full: [
    "bun-slow,node-rest,deno-adapters+sim-seeds,work-routing",
    "e2e-client+sim",
    "e2e-alone",
    "e2e-rest",
    "e2e-upgrade-short",
  ],
  ok: ["types", "lint", "dead-code", "bun-quick+sim-quick"],
  e2e: ["e2e-quick", "e2e-client", "e2e-alone", "e2e-rest-all", "e2e-upgrade"],
};

/**
 * @param {string} name
 * @param {string[]} files the vitest arguments that select files
 * @param {string[]} leavesOut patterns for the names of tests to skip
 * @returns {Step}
 */
function e2e(name, files, leavesOut = []) {
  const filter =
    leavesOut.length === 0 ? [] : [`--testNamePattern=^(?!.*(${leavesOut.join("|")}))`];
  return { ...vitest(name, NODE, "e2e", [...files, ...filter]), ...BUNDLED, leavesOut };
}

/**
 * The vitest arguments that leave these files and folders out.
 * @param {string[]} paths a folder ends with a slash
 */
function without(paths) {
  return paths.map((path) => `--exclude=${path.endsWith("/") ? `${path}**` : path}`);
}

/**
 * The same for Bun.
 * @param {string[]} patterns
 */
function ignoring(patterns) {
  return patterns.map((pattern) => `--path-ignore-patterns=${pattern}`);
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
      ...["bun", "test", "--only-failures", ...ignoring(["test/e2e/**"]), ...files],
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
      // scripts/test-skips.mjs finds the reason for a skip by the test's line.
      "--includeTaskLocation",
      "--reporter=default",
      "--reporter=json",
      `--outputFile.json=${report}`,
    ],
    report,
    count: countVitest,
  };
}
