/** Runs the examples of docs/guides/testing.md, and the example application's tests, on the installed package. */
import { expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { cpSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { transformSync } from "esbuild";

const ROOT = resolve(import.meta.dirname, "../../..");
const MANIFEST = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
const NODE_TYPES: string = MANIFEST.devDependencies["@types/node"];
const GUIDE = readFileSync(join(ROOT, "docs/guides/testing.md"), "utf8");
const REFERENCE = readFileSync(join(ROOT, "docs/reference/testing.md"), "utf8");
const BLOCKS = [...GUIDE.matchAll(/^```js\n([\s\S]*?)^```$/gm)].map(([, text = ""]) => text);
const APPLICATION = BLOCKS.filter((block) => block.startsWith("// shop.js\n")).join("");
const TEST_FILE = BLOCKS.filter((block) => block !== APPLICATION).join("\n");
const TESTS = TEST_FILE.match(/^test\([\s\S]*?^\}\);$/gm) ?? [];
const VITEST_IMPORT = 'import { afterEach, beforeEach, test } from "vitest";';

/** What the runners' folder needs installed. It must also resolve `gyre` and `gyre-client`. */
export const RUNNER_PACKAGES = [
  `@types/node@${NODE_TYPES}`,
  "jest@30.5.2",
  "jest-environment-jsdom@30.5.2",
  "jsdom@31.3.0",
  "unstorage@1.17.6",
  `vitest@${MANIFEST.devDependencies.vitest}`,
] as const;
export const JEST = "node_modules/jest/bin/jest.js";

interface Runner {
  readonly name: string;
  /** Runs in a subfolder of the runners' folder. The first word is a pinned runtime. */
  readonly command: string;
  /** Takes the place of the guide's import from Vitest. */
  readonly imports: string;
  readonly useFakeTimers: string;
  /** Finds the number of passed tests in the output. */
  readonly passed: RegExp;
  readonly isCommonJs?: true;
  /** A second test file, for the runners that offer jsdom. */
  readonly underJsdom?: { readonly text: string; readonly count: number };
}

export const RUNNERS: readonly Runner[] = [
  {
    name: "Vitest",
    command:
      "node ../node_modules/vitest/vitest.mjs run --maxWorkers=1 --testTimeout=60000 --hookTimeout=60000",
    imports: 'import { afterEach, beforeEach, test, vi } from "vitest";',
    useFakeTimers: "vi.useFakeTimers()",
    passed: /Tests +(\d+) passed/,
    // As with a setup file, the timers are fake before Gyre loads.
    underJsdom: {
      text: `/** @vitest-environment jsdom */
        ${TEST_FILE.replace("test }", "test, vi }")}
        vi.hoisted(() => vi.useFakeTimers());`,
      count: TESTS.length,
    },
  },
  {
    name: "Jest",
    command: `node ../${JEST} --no-cache --runInBand --testTimeout=60000`,
    imports: "",
    useFakeTimers: "jest.useFakeTimers()",
    passed: /Tests: +(\d+) passed/,
    isCommonJs: true,
    underJsdom: {
      text: `/** @jest-environment jsdom */
        test("jsdom is refused", () => {
          expect(() => require("gyre/testing")).toThrow('choose the environment "node"');
        });`,
      count: 1,
    },
  },
  {
    name: "node:test",
    command: "node --test --test-isolation=none --test-reporter=tap",
    imports: 'import { afterEach, beforeEach, mock, test } from "node:test";',
    useFakeTimers: "mock.timers.enable()",
    passed: /^# pass (\d+)$/m,
  },
  {
    name: "bun test",
    command: "bun test --timeout=60000",
    imports: 'import { afterEach, beforeEach, jest, test } from "bun:test";',
    useFakeTimers: "jest.useFakeTimers()",
    passed: /^ *(\d+) pass$/m,
  },
  {
    name: "deno test",
    command: "deno test -A --sanitize-ops --sanitize-resources",
    imports: `import { mock } from "node:test";
      const { test } = Deno;
      const { afterEach, beforeEach } = test;`,
    useFakeTimers: "mock.timers.enable()",
    passed: /(\d+) passed/,
  },
];

/** The guide's tests, and the same again after a test that turns the fake timers on for the rest of the file. */
function testFileFor({ imports, useFakeTimers }: Runner): string {
  return `${TEST_FILE.replace(VITEST_IMPORT, imports)}
test("the timers are fake from here on", () => {
  const real = setTimeout;
  ${useFakeTimers};
  assert.notEqual(setTimeout, real);
});
${TESTS.join("\n").replaceAll(/^test\("/gm, "$&with fake timers, ")}`;
}

function expectPasses(command: string, cwd: string, passed: RegExp, count: number): void {
  const [runtime = "", ...args] = command.split(" ");
  const { status, stdout, stderr } = spawnSync(join(ROOT, "node_modules/.bin", runtime), args, {
    cwd,
    encoding: "utf8",
    env: { ...process.env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" },
    timeout: 300_000,
  });
  const output = stripVTControlCharacters(stdout + stderr);
  expect({ status, passed: Number(passed.exec(output)?.[1]) }, output).toEqual({
    status: 0,
    passed: count,
  });
}

/** REQUIRES: `folder` has `RUNNER_PACKAGES` installed. */
export function expectGuideToPass(runner: Runner, folder: string): void {
  expect(TESTS.length).toBeGreaterThan(10);
  expect(REFERENCE).toContain(runner.useFakeTimers);
  const at = join(folder, runner.name.replace(/\W/, "-"));
  mkdirSync(at);
  const type = runner.isCommonJs ? "commonjs" : "module";
  // Deno's type check finds only the packages that are listed here.
  const devDependencies = { "@types/node": NODE_TYPES };
  writeFileSync(join(at, "package.json"), JSON.stringify({ type, devDependencies }));
  // As Babel or ts-jest would.
  const compile = (source: string): string =>
    runner.isCommonJs ? transformSync(source, { format: "cjs" }).code : source;
  writeFileSync(join(at, "shop.js"), compile(APPLICATION));
  writeFileSync(join(at, "shop.test.js"), compile(testFileFor(runner)));
  const { underJsdom } = runner;
  if (underJsdom) writeFileSync(join(at, "jsdom.test.js"), underJsdom.text);
  expectPasses(runner.command, at, runner.passed, 2 * TESTS.length + 1 + (underJsdom?.count ?? 0));
}

/** REQUIRES: `folder` resolves `gyre`, `gyre-client`, `hono` and `zod`. */
export function expectExampleTestsToPass(folder: string): void {
  const at = join(folder, "example");
  cpSync(join(ROOT, "docs/examples/app"), at, { recursive: true });
  const tests = globSync("*.test.ts", { cwd: at }).flatMap(
    (name) => readFileSync(join(at, name), "utf8").match(/^test\(/gm) ?? [],
  );
  expect(tests.length).toBeGreaterThan(10);
  expectPasses("node --test --test-reporter=tap", at, /^# pass (\d+)$/m, tests.length);
}
