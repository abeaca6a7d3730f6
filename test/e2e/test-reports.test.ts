/** Regression: a failed run ended with only a count, so the end of its log did not name the failed test. */
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";

const ROOT = resolve(import.meta.dirname, "../..");
const { countJunit, countVitest } = await import(join(ROOT, "scripts/check/test-reports.mjs"));
const directory = mkdtempSync(join(tmpdir(), "gyre-reports-"));
afterAll(() => rmSync(directory, { recursive: true }));

writeFileSync(
  join(directory, "some.test.js"),
  `test("passes", () => {});
   test('a "b" <c>', () => { throw new Error("x & y\\nmore"); });
   test.skipIf(true)("is skipped", () => {});`,
);
writeFileSync(
  join(directory, "hook.spec.js"),
  `afterAll(() => { throw new Error("cannot clean up"); });
   test("passes", () => {});`,
);

const SKIP = { path: expect.stringMatching(/some\.test\.js$/), line: 3, name: "is skipped" };

function reportOf(program: string, args: readonly string[], file: string): { report: string } {
  spawnSync(program, args, { cwd: directory, timeout: 50_000 });
  return { report: readFileSync(join(directory, file), "utf8") };
}

test("vitest's report names a test that failed, and a file whose hook did", () => {
  const vitest = join(ROOT, "node_modules/vitest/vitest.mjs");
  const args = [
    vitest,
    "run",
    "--globals",
    "--reporter=json",
    "--outputFile=report.json",
    "--includeTaskLocation",
  ];
  const { failures, files, ...counts } = countVitest(
    reportOf(process.execPath, args, "report.json"),
  );
  expect(counts).toEqual({ passed: 2, failed: 2, skipped: 1, skips: [SKIP] });
  const timed = { path: expect.stringMatching(/\.js$/), seconds: expect.any(Number) };
  expect(files).toEqual([timed, timed]);
  expect(failures.sort()).toEqual([
    expect.stringMatching(/hook\.spec\.js: as a whole: cannot clean up$/),
    expect.stringMatching(/some\.test\.js: a "b" <c>: Error: x & y$/),
  ]);
});

test("Bun's report names a test that failed", () => {
  const args = ["test", "some", "--reporter=junit", "--reporter-outfile=report.xml"];
  expect(countJunit(reportOf("bun", args, "report.xml"))).toEqual({
    passed: 1,
    failed: 1,
    skipped: 1,
    skips: [SKIP],
    failures: ['some.test.js: a "b" <c>: x & y'],
    files: [{ path: "some.test.js", seconds: expect.any(Number) }],
  });
});
