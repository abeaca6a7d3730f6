/** That every test and campaign belongs to a tier, and the reasons that the gate gives for skipped tests. */
import { expect, test } from "bun:test";
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { stepsOf } from "../../campaigns/evidence/steps.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const { STEPS, GROUPS } = await import(join(ROOT, "scripts/check/test-steps.mjs"));
const { describeSkips, isByDesign, reasonFor } = await import(
  join(ROOT, "scripts/check/test-skips.mjs")
);
const { CAMPAIGNS } = await import(join(ROOT, "scripts/check/commands.mjs"));
const { isAlsoOnNode, isTooling } = await import(join(ROOT, "scripts/check/test-files.mjs"));
const { omittedFiles } = await import(join(ROOT, "scripts/check/test-reports.mjs"));

/** Found independently of the steps, and also outside `test/`. */
const FOUND_FILES = globSync(
  "{bench,bin,deploy,docs,runtimes,scripts,src,test}/**/*.test.{ts,tsx,js,mjs}",
  { cwd: ROOT, exclude: (path) => path.includes("node_modules") },
);
/** An application's own tests. They need the installed package, so package.test.ts runs them instead of a step. */
const EXAMPLE_FILES = FOUND_FILES.filter((path) =>
  /^docs\/examples\/app\/\w+\.test\.ts$/.test(path),
);
const ALL_FILES = FOUND_FILES.filter((path) => !EXAMPLE_FILES.includes(path));
const END_TO_END_FILES = ALL_FILES.filter((path) => path.startsWith("test/e2e/"));
const UNIT_FILES = ALL_FILES.filter((path) => !END_TO_END_FILES.includes(path));
const ONLY_ON_BUN = UNIT_FILES.filter((path) => !isAlsoOnNode(path));
const GATE = ["quick", "full"];
const RELEASE_RUNS = stepsOf(false, "").flatMap(({ runs }) => runs);

/** The steps that these arguments of scripts/check/test.mjs stand for. */
function stepNamesOf(names: readonly string[]): string[] {
  return names
    .flatMap((name): string[] => GROUPS[name] ?? [name])
    .flatMap((stage) => stage.split(/[+,]/));
}

/** Those of `files` that none of the steps runs, or none on `runtime`. */
function leftOut(files: readonly string[], names: readonly string[], runtime?: string): string[] {
  const steps = stepNamesOf(names).map((name) => STEPS[name]);
  const run = new Set(
    steps
      .filter(({ command }) => runtime === undefined || command[0] === runtime)
      .flatMap((step) => step.files ?? []),
  );
  return files.filter((path) => !run.has(path));
}

/** The arguments with which the release checks call scripts/check/test.mjs. */
function releaseSuites(nodesOn?: "bun"): string[] {
  return RELEASE_RUNS.filter(
    ({ command, env }) =>
      command[1] === "scripts/check/test.mjs" && env?.["E2E_RUNTIME"] === nodesOn,
  ).flatMap(({ command }) => command.slice(2));
}

test("the gate runs every test file", () => {
  expect(ALL_FILES).toContain("test/unit/project/gate.test.ts");
  expect(leftOut(FOUND_FILES, GATE)).toEqual(EXAMPLE_FILES);
  const packageTest = readFileSync(join(ROOT, "test/e2e/package.test.ts"), "utf8");
  expect(packageTest).toContain("expectExampleTestsToPass(");
});

test("npm test runs every unit test that is not slow", () => {
  const slow = UNIT_FILES.filter((path) => path.endsWith(".slow.test.ts"));
  expect(leftOut(UNIT_FILES, ["quick"])).toEqual(slow);
});

test("the gate runs every unit test on Bun, and on Node those that depend on the runtime", () => {
  expect(leftOut(UNIT_FILES, GATE, "bun")).toEqual([]);
  expect(leftOut(UNIT_FILES, GATE, "node")).toEqual(ONLY_ON_BUN);
});

test("the gate runs the storage contract on every SQLite driver", () => {
  const contract = UNIT_FILES.filter((path) => path.startsWith("test/unit/contract/"));
  for (const runtime of ["bun", "node", "deno"])
    expect(leftOut(contract, GATE, runtime)).toEqual([]);
});

test("no test of the product that runs only on Bun uses a real socket, directory, thread or SQLite", () => {
  const adapter =
    /"node:(?:net|https?|tls|worker_threads|sqlite)"|\/(?:sqlite-drivers|data-directories|child|system-files)\.ts"/;
  const users = ONLY_ON_BUN.filter(
    (path) => !isTooling(path) && adapter.test(readFileSync(join(ROOT, path), "utf8")),
  );
  // Such a test must also run on Node: name it NAME.platform.test.ts.
  expect(users).toEqual([]);
});

test("the release checks run every unit test on Node and Bun, and every end-to-end test with nodes on Bun", () => {
  expect(leftOut(UNIT_FILES, releaseSuites(), "node")).toEqual([]);
  expect(leftOut(UNIT_FILES, releaseSuites(), "bun")).toEqual([]);
  expect(leftOut(END_TO_END_FILES, releaseSuites("bun"))).toEqual([]);
});

test("the release checks run every campaign", () => {
  const run = RELEASE_RUNS.flatMap(({ command }) =>
    command[3] === "campaign" ? [command[5]] : [],
  );
  expect(Object.keys(CAMPAIGNS).filter((name) => !run.includes(name))).toEqual([]);
});

test("no step chooses tests by their titles", () => {
  const flags = Object.values<{ command: string[] }>(STEPS).flatMap(({ command }) => command);
  expect(flags.filter((flag) => /^(?:-t$|--test-?name-?pattern)/i.test(flag))).toEqual([]);
});

test("every step that a tier names exists", () => {
  const named = stepNamesOf([...Object.keys(GROUPS), ...releaseSuites(), ...releaseSuites("bun")]);
  expect(named.filter((name) => !(name in STEPS))).toEqual([]);
});

test("a file that a runner was given and has not reported on is noticed", () => {
  const files = [{ path: "./test/a.test.ts", seconds: 1 }];
  expect(omittedFiles(["test/a.test.ts", "test/b.test.ts"], { files })).toEqual(["test/b.test.ts"]);
});

/** The reason for the test on the first line of the file that has this text. */
function reasonAt(file: string, text: string): string {
  const path = join(ROOT, file);
  const line =
    readFileSync(path, "utf8")
      .split("\n")
      .findIndex((each) => each.includes(text)) + 1;
  expect(line).toBeGreaterThan(0);
  return reasonFor({ path, line });
}

test("a skip is explained by the condition of its test, or of the block around it", () => {
  expect(reasonAt("test/e2e/bad-start.test.ts", "that may not be written")).toBe(
    "cannot run as root",
  );
  const inBlock = "gets a one-line error and exit code 2";
  expect(reasonAt("test/e2e/bad-start.test.ts", inBlock)).toContain("too old");
});

test("a browser test counts as lacking a program only on Node", () => {
  const path = join(mkdtempSync(join(tmpdir(), "gyre-gate-")), "page.ts");
  writeFileSync(path, 'test.skipIf(lacksBrowser)("renders", () => {});');
  const reasons = [true, false].map((isOnNode) => reasonFor({ path, line: 1 }, isOnNode));
  rmSync(dirname(path), { recursive: true });
  expect(reasons.filter((reason) => !isByDesign(reason))).toEqual(["need Chromium"]);
});

test("skips are counted by reason", () => {
  expect(describeSkips(["need helm", "need zsh", "need zsh"])).toEqual([
    "     2 skipped: they need zsh",
    "     1 skipped: they need helm",
  ]);
});
