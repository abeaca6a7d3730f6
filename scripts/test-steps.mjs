// The steps of scripts/test.mjs, and which of them each command runs. Must run on Node 18.
// What is slow and least likely to catch a fault moves from `quick` to `full`, and from there to test/evidence/steps.ts.
import { ensureEdgeRuntimes } from "./ensure.mjs";
import { countJunit, countLastLine, countVitest, oneCheck } from "./test-reports.mjs";

/**
 * @typedef {import("./test-reports.mjs").Counts} Counts
 * @typedef {import("./test-reports.mjs").Ran} Ran
 * @typedef {{ report?: string, env?: Record<string, string>, install?: () => void, onDisk?: boolean,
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
/** These use no platform API, and the simulator runs their code on Node. The gate runs them only on Bun. */
const ONLY_ON_BUN = ["test/cluster/", "test/replication/", "test/simulation/"];
/** These check the repository's text, so a second runtime would only repeat them. */
const TEXT_TESTS = ["test/documents.test.ts", "test/tidy.test.ts"];
/** Long unit tests of files and sockets. `full` runs them on Bun and on Node. */
const SLOW_ON_BOTH = [
  "test/cli/backup/data-commands.test.ts",
  "test/cli/entry.test.ts",
  "test/cli/sources/redis.test.ts",
  "test/full-disk-reads.test.ts",
  "test/released/released-data.test.ts",
  "test/runtime/bucket-fetch.test.ts",
  "test/runtime/drain.test.ts",
  "test/runtime/embedded.test.ts",
  "test/runtime/https.test.ts",
  "test/runtime/live-body.test.ts",
  "test/runtime/peer-tls.test.ts",
  "test/runtime/platform-spawn.test.ts",
  "test/runtime/slow-peer.test.ts",
  "test/runtime/warm-up.test.ts",
  "test/storage/kill.test.ts",
  "test/storage/rows/namespace-sizes.test.ts",
  "test/storage/space/database-renewal.test.ts",
];
/** Exhaustive or long unit tests of logic. `full` runs them on Bun. */
const SLOW_ON_BUN = [
  "test/adapters/atomic-adapters.test.ts",
  "test/adapters/keyspace.test.ts",
  "test/adapters/large-values.test.ts",
  "test/cli/backup/cluster-backup.test.ts",
  "test/cli/backup/restorable-points.test.ts",
  "test/cli/bench/bench.test.ts",
  "test/cli/bulk/export.test.ts",
  "test/cli/bulk/long-values.test.ts",
  "test/cli/doctor/can-stop.test.ts",
  "test/cli/doctor/doctor.test.ts",
  "test/cli/help/completions.test.ts",
  "test/cli/restore/restore-points.test.ts",
  "test/cli/sources/workers-kv.test.ts",
  "test/client/coalesce-differential.test.ts",
  "test/client/list-values.test.ts",
  "test/client/lock.test.ts",
  "test/client/overload.test.ts",
  "test/client/prefix-model.test.ts",
  "test/client/rate-limit-keys.test.ts",
  "test/client/rate-limit.test.ts",
  "test/cluster/access/eviction.test.ts",
  "test/cluster/layout/admission.test.ts",
  "test/cluster/layout/join-outlook.test.ts",
  "test/cluster/layout/layout-decisions.test.ts",
  "test/cluster/members/link-monitor.test.ts",
  "test/cluster/members/liveness.test.ts",
  "test/cluster/members/membership-chaos.test.ts",
  "test/cluster/rebalance/driver.test.ts",
  "test/cluster/rebalance/orders.test.ts",
  "test/cluster/rebalance/stalls.test.ts",
  "test/cluster/settings/namespace-kinds.test.ts",
  "test/cluster/settings/settings.test.ts",
  "test/cluster/usage/usage-poll.test.ts",
  "test/deploy/deploy.test.ts",
  "test/deploy/kubernetes.test.ts",
  "test/fuzz/fuzz.test.ts",
  "test/properties/placement.test.ts",
  "test/replication/anti-entropy/anti-entropy.test.ts",
  "test/replication/anti-entropy/huge-partition-key.test.ts",
  "test/replication/backup/increment-page.test.ts",
  "test/replication/bulk/large-batches.test.ts",
  "test/replication/list/list.test.ts",
  "test/replication/reaping/expired-values.test.ts",
  "test/replication/reaping/quiet-tracker.test.ts",
  "test/replication/reaping/rounds.test.ts",
  "test/replication/transfer/bulk-transfer.test.ts",
  "test/replication/watch/aged.test.ts",
  "test/replication/watch/hub.test.ts",
  "test/replication/watch/narrow.test.ts",
  "test/replication/watch/overloaded.test.ts",
  "test/resizing.test.ts",
  "test/service/admission/standing-queue.test.ts",
  "test/service/namespace-limiter.test.ts",
  "test/simulation/founding/founding.test.ts",
  "test/storage/directory/crash-points.test.ts",
  "test/storage/repair/key-order.test.ts",
];
const SLOW = [...SLOW_ON_BOTH, ...SLOW_ON_BUN];
const COVERAGE = ["--coverage", "--coverage-reporter=lcov", `--coverage-dir=${REPORTS}`];
/** The other folders that use platform APIs. The rest runs on Deno only with `npm run test:deno`. */
const PLATFORM_TESTS = [
  "test/cli/",
  "test/client/",
  "test/dashboard/",
  "test/http/",
  "test/released/",
  "test/service/",
  "test/storage/",
];
const QUICK_E2E = ["test/e2e/dev.test.ts"];
/** A step of its own, because it installs more runtimes. */
const CLIENT_E2E = ["test/e2e/client-runtimes.test.ts", "test/e2e/worker-example.test.ts"];
/** A step of its own, because it takes a cluster of each release through an upgrade, one after another. */
const UPGRADE_E2E = ["test/e2e/upgrade.test.ts"];
/** These have failed by chance beside other clusters, so they run one at a time with the machine to themselves. */
const ALONE_E2E = ["test/e2e/copied-directory.test.ts", "test/e2e/region-down.test.ts"];
const OWN_E2E_STEPS = [...ALONE_E2E, ...QUICK_E2E, ...CLIENT_E2E, ...UPGRADE_E2E];
/** Only `test:release` and `test:e2e` run these files. The first three are short forms of campaigns. */
const LONG_E2E_FILES = [
  "test/e2e/cluster-backup.test.ts",
  "test/e2e/partition-keys.test.ts",
  "test/e2e/resize.test.ts",
  "test/e2e/simulator-replay.test.ts",
  "test/e2e/backups-during-rebalance.test.ts",
  "test/e2e/documented-ring.test.ts",
  "test/e2e/kubernetes.test.ts",
  "test/e2e/package.test.ts",
];
/**
 * Likewise single tests, by patterns for their names. A shorter test of the same subject stays in the gate.
 * A test that stores data for the later tests of its file cannot be listed here.
 */
const LONG_E2E_TESTS = [
  "a rolling restart on (bun|deno)",
  "loses no acknowledged write of three nodes",
  "is never served, and repaired from the others",
  "a running cluster is switched to certificates",
  "a cluster switches to auto and rotates its secret",
  "never see more than two siblings in 10000 rewrites",
  "lose no large value, and tear none",
  "large values on bun",
  "at a node of version 0.2.0 it asks for an upgrade",
];
/** The gate upgrades from the oldest release and from the newest. It still opens the data of all (test/released/). */
const MIDDLE_UPGRADES = ["a cluster of 0.[234].0(.watch)? is upgraded"];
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
  "bun-quick": bun("bun-quick", [
    "./test",
    ...SLOW.map((path) => `--path-ignore-patterns=${path}`),
  ]),
  "bun-slow": bun(
    "bun-slow",
    SLOW.map((path) => `./${path}`),
  ),
  coverage: { command: ["node", "scripts/coverage.ts"], count: oneCheck },
  node: { ...vitest("node", NODE, "unit"), ...WHOLE_SUITE },
  "node-quick": vitest("node-quick", NODE, "unit", QUICK_ON_NODE),
  "node-rest": vitest(
    "node-rest",
    NODE,
    "unit",
    without([...QUICK_ON_NODE, ...ONLY_ON_BUN, ...TEXT_TESTS, ...SLOW_ON_BUN]),
  ),
  deno: { ...vitest("deno", DENO, "unit"), ...WHOLE_SUITE },
  "deno-adapters": { ...vitest("deno-adapters", DENO, "unit", ADAPTER_TESTS), ...ON_DISK },
  "deno-rest": vitest("deno-rest", DENO, "unit", PLATFORM_TESTS),
  "node-https": {
    ...vitest("node-https", NODE, "unit", ["test/runtime/"]),
    env: { TEST_HTTPS: "1" },
  },
  walls: { command: ["node", "scripts/walls.ts"], count: countLastLine, ...LOW_PRIORITY },
  work: { command: ["node", "test/work/main.ts"], count: countLastLine },
  "sim-quick": {
    command: [...SIMULATE, "--profile", "smoke", "--seeds", "40", "--jobs", "1"],
    count: countLastLine,
  },
  sim: {
    command: [...SIMULATE, "--smoke", "--part", "schedules"],
    count: countLastLine,
    ...LOW_PRIORITY,
  },
  "sim-seeds": { command: [...SIMULATE, "--smoke", "--part", "seeds"], count: countLastLine },
  "e2e-quick": { ...vitest("e2e-quick", NODE, "e2e", QUICK_E2E), ...ON_DISK },
  "e2e-client": { ...e2e("e2e-client", CLIENT_E2E), install: ensureEdgeRuntimes },
  "e2e-alone": e2e("e2e-alone", [...ALONE_E2E, "--no-file-parallelism"]),
  "e2e-rest": e2e("e2e-rest", without([...OWN_E2E_STEPS, ...LONG_E2E_FILES]), LONG_E2E_TESTS),
  "e2e-rest-all": { ...e2e("e2e-rest-all", without(OWN_E2E_STEPS)), ...WHOLE_SUITE },
  "e2e-upgrade": e2e("e2e-upgrade", UPGRADE_E2E),
  "e2e-upgrade-short": e2e("e2e-upgrade-short", UPGRADE_E2E, MIDDLE_UPGRADES),
  conformance: {
    command: ["node", "scripts/conformance.mjs", "--short", "--runtime", "node"],
    count: countLastLine,
    ...BUNDLED,
  },
};

/**
 * Steps that are joined by `+` run side by side. One uses the time that the other leaves, and at most one opens ports.
 * @type {Record<string, string[]>}
 */
export const GROUPS = {
  quick: ["types+lint", "dead-code+node-quick", "bun-quick+sim-quick", "work+e2e-quick"],
  full: [
    "bun-slow",
    "sim-seeds",
    "node-rest",
    "deno-adapters",
    "e2e-client+sim",
    "e2e-alone",
    "e2e-rest",
    "e2e-upgrade-short",
    "conformance+walls",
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
