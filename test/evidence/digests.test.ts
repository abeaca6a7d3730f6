/** Which runs a change repeats, in a small checkout. */
import { expect, test } from "bun:test";
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Sources } from "./digests.ts";
import type { Scope } from "./scopes.ts";
import type { Step } from "./step.ts";

const FILES = {
  "package.json": '{ "scripts": { "kill": "node test/kill.ts" } }',
  "package-lock.json": "{}",
  "src/storage/disk.ts": "",
  "src/http/app.ts": "",
  "deploy/chart.yaml": "",
  "docs/page.md": "",
  "test/kill.ts": 'import "./checker.ts"; import "../src/storage/disk.ts"; spawn("child.mjs");\n',
  "test/checker.ts": "",
  "test/child.mjs": "",
  "test/other.ts": "",
};
const STEP: Step = {
  name: "kills",
  what: "",
  minutes: 1,
  needs: [],
  figures: [],
  runs: ["a", "b"].map((name) => ({ name, command: ["npm", "run", "--silent", "kill", name] })),
};
const STORAGE: Scope = { covers: ["src/storage/"], sample: "b" };
const DEPLOY: Scope = { covers: ["deploy/"], inputs: ["deploy/**", "docs/*"] };

test.each<[string, string, Scope, keyof typeof FILES, string]>([
  ["covered code", "a,b", STORAGE, "src/storage/disk.ts", "fix();"],
  ["other code", "b", STORAGE, "src/http/app.ts", "fix();"],
  ["code that is not run", "", { ...STORAGE, isInProcess: true }, "src/http/app.ts", "fix();"],
  ["a comment", "", STORAGE, "src/storage/disk.ts", "/** Why. */"],
  ["a checker", "a,b", STORAGE, "test/checker.ts", "relax();"],
  ["a child program", "a,b", STORAGE, "test/child.mjs", "relax();"],
  ["another step's checker", "", STORAGE, "test/other.ts", "relax();"],
  ["a dependency", "a,b", STORAGE, "package-lock.json", "1"],
  ["an unused chart", "", STORAGE, "deploy/chart.yaml", "a: 1\n"],
  ["a used chart", "a,b", DEPLOY, "deploy/chart.yaml", "a: 1\n"],
  ["a chart's comment", "", DEPLOY, "deploy/chart.yaml", "# Why.\n"],
  ["a page's prose", "", DEPLOY, "docs/page.md", "Why.\n"],
  ["a page's example", "a,b", DEPLOY, "docs/page.md", "```sh\nls\n```\n"],
])("a change to %s repeats the runs [%s]", (_, repeated, scope, changed, added) => {
  const root = mkdtempSync(join(tmpdir(), "gyre-digests-"));
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const before = new Sources(root).digestsOf(STEP, scope);
  appendFileSync(join(root, changed), added);
  const after = new Sources(root).digestsOf(STEP, scope);
  rmSync(root, { recursive: true });
  const due = STEP.runs.filter((run) => before.get(run)?.covered !== after.get(run)?.covered);
  expect(due.map(({ name }) => name).join()).toBe(repeated);
});
