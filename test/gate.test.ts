/** The lists of scripts/test-steps.mjs, and the reasons that the gate gives for skipped tests. */
import { expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "..");
const { STEPS, GROUPS } = await import(join(ROOT, "scripts/test-steps.mjs"));
const { describeSkips, isByDesign, reasonFor } = await import(join(ROOT, "scripts/test-skips.mjs"));

test("every file and step that the gate names exists", () => {
  const paths =
    JSON.stringify(STEPS).match(/(?<![\w/]\/)test\/[\w/-]+(?:\.test\.ts|\/(?=["*]))/g) ?? [];
  expect(paths.length).toBeGreaterThan(20);
  expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  const named = Object.values<string[]>(GROUPS)
    .flat()
    .flatMap((stage) => stage.split(/[+,]/));
  expect(named.filter((name) => !(name in STEPS))).toEqual([]);
});

/** The reason for the test on the first line of the file that has this text. */
function reasonAt(file: string, text: string, leftOut: readonly string[] = []): string {
  const path = join(ROOT, file);
  const line =
    readFileSync(path, "utf8")
      .split("\n")
      .findIndex((each) => each.includes(text)) + 1;
  expect(line).toBeGreaterThan(0);
  return reasonFor({ path, line, name: text }, leftOut);
}

test("a skip is explained by the condition of its test, or of the block around it", () => {
  expect(reasonAt("test/e2e/bad-start.test.ts", "that may not be written")).toBe(
    "cannot run as root",
  );
  const inBlock = "still runs the npm scripts";
  expect(reasonAt("test/e2e/bad-start.test.ts", inBlock)).toContain("too old");
  expect(reasonAt("test/e2e/bad-start.test.ts", inBlock, ["npm scripts"])).toContain(
    "test:release",
  );
});

test("a browser test counts as lacking a program only on Node", () => {
  const path = join(mkdtempSync(join(tmpdir(), "gyre-gate-")), "page.ts");
  writeFileSync(path, 'test.skipIf(lacksBrowser)("renders", () => {});');
  const reasons = [true, false].map((isOnNode) =>
    reasonFor({ path, line: 1, name: "" }, [], isOnNode),
  );
  rmSync(dirname(path), { recursive: true });
  expect(reasons.filter((reason) => !isByDesign(reason))).toEqual(["need Chromium"]);
});

test("skips are counted by reason", () => {
  expect(describeSkips(["need helm", "need zsh", "need zsh"])).toEqual([
    "     2 skipped: they need zsh",
    "     1 skipped: they need helm",
  ]);
});
