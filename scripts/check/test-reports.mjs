// Parses the report of a step of scripts/check/test.mjs: counts, failed and skipped tests, and time per file.
import { normalize, relative } from "node:path";

/**
 * @typedef {{ path: string, seconds: number }} FileTime
 * @typedef {{ path: string, line: number, name: string }} Skip
 * @typedef {{ passed: number, failed: number, skipped: number, failures?: string[], files?: FileTime[],
 *   skips?: Skip[] }} Counts
 * @typedef {{ report: string | undefined, stdout: string }} Ran
 * @typedef {{ status: string, fullName: string, failureMessages?: string[] | null,
 *   location?: { line: number } | null }} VitestTest
 * @typedef {{ name: string, status: string, message?: string, startTime: number, endTime: number,
 *   assertionResults: VitestTest[] }} VitestFile
 * @typedef {{ numPassedTests: number, numFailedTests: number, numPendingTests: number, numTodoTests: number,
 *   testResults: VitestFile[] }} VitestReport
 */

/** @type {Record<string, string>} */
const ENTITIES = { quot: '"', apos: "'", lt: "<", gt: ">", amp: "&", "#10": "\n" };

/**
 * For a tool that reports only through its exit code.
 * @returns {Counts}
 */
export function oneCheck() {
  return { passed: 1, failed: 0, skipped: 0 };
}

/**
 * @param {Ran} ran
 * @returns {Counts | null}
 */
export function countVitest({ report }) {
  if (report === undefined) return null;
  /** @type {VitestReport} */
  const json = JSON.parse(report);
  const failures = json.testResults.flatMap((file) => {
    const path = relative(".", file.name);
    const tests = file.assertionResults.filter((test) => test.status === "failed");
    // A file that does not load, or whose hook throws, has no test that failed.
    if (file.status === "failed" && tests.length === 0)
      return [formatFailure(path, "as a whole", file.message)];
    return tests.map((test) => formatFailure(path, test.fullName, test.failureMessages?.[0]));
  });
  return {
    passed: json.numPassedTests,
    failed: Math.max(json.numFailedTests, failures.length),
    skipped: json.numPendingTests + json.numTodoTests,
    failures,
    skips: json.testResults.flatMap((file) =>
      file.assertionResults
        .filter(({ status }) => status !== "passed" && status !== "failed")
        .map((test) => ({
          path: relative(".", file.name),
          line: test.location?.line ?? 0,
          name: test.fullName,
        })),
    ),
    files: json.testResults.map(({ name, startTime, endTime }) => ({
      path: relative(".", name),
      seconds: (endTime - startTime) / 1000,
    })),
  };
}

/**
 * @param {Ran} ran
 * @returns {Counts | null}
 */
export function countJunit({ report = "" }) {
  const totals = report.match(/<testsuites\b[^>]*>/)?.[0];
  if (totals === undefined) return null;
  /** @param {string} name */
  const number = (name) => Number(attribute(totals, name));
  const failed = number("failures") + number("errors");
  const skipped = number("skipped");
  const failures = [...report.matchAll(/(<testcase\b[^>]*>)\s*(<(?:failure|error)\b[^>]*>)/g)].map(
    ([, test = "", failure = ""]) =>
      formatFailure(
        attribute(test, "file"),
        attribute(test, "name"),
        attribute(failure, "message"),
      ),
  );
  // A suite is either a file, named by its path, or a `describe` inside one.
  const files = [...report.matchAll(/<testsuite\b[^>]*>/g)]
    .filter(([suite]) => attribute(suite, "name") === attribute(suite, "file"))
    .map(([suite]) => ({
      path: attribute(suite, "file"),
      seconds: Number(attribute(suite, "time")),
    }));
  const skips = [...report.matchAll(/(<testcase\b[^>]*>)\s*<skipped\b/g)].map(([, test = ""]) => ({
    path: attribute(test, "file"),
    line: Number(attribute(test, "line")),
    name: attribute(test, "name"),
  }));
  return { passed: number("tests") - failed - skipped, failed, skipped, failures, files, skips };
}

/**
 * For our own scripts, whose last line is `N passed, N failed`.
 * @param {Ran} ran
 * @returns {Counts | null}
 */
export function countLastLine({ stdout }) {
  const last = stdout
    .trimEnd()
    .split("\n")
    .at(-1)
    ?.match(/^(\d+) passed, (\d+) failed$/);
  return last ? { passed: Number(last[1]), failed: Number(last[2]), skipped: 0 } : null;
}

/**
 * The files that a runner was given, and has not reported on.
 * @param {string[]} given
 * @param {Counts} counts
 */
export function omittedFiles(given, { files = [] }) {
  const reported = new Set(files.map(({ path }) => normalize(path)));
  return given.filter((path) => !reported.has(normalize(path)));
}

/**
 * @param {string} file
 * @param {string} test
 * @param {string} [message]
 */
function formatFailure(file, test, message = "") {
  const why = message.split("\n")[0]?.slice(0, 300);
  return why ? `${file}: ${test}: ${why}` : `${file}: ${test}`;
}

/**
 * @param {string} tag
 * @param {string} name
 */
function attribute(tag, name) {
  const text = tag.match(new RegExp(`\\s${name}="([^"]*)"`))?.[1] ?? "";
  return text.replace(/&(#?\w+);/g, (entity, word) => ENTITIES[word] ?? entity);
}
