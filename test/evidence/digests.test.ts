/** Which runs a change repeats, in a small checkout. */
import { expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { digestsOf, readProduct } from "./digests.ts";
import type { Scope } from "./scopes.ts";

const FILES = {
  "package.json": '{ "dependencies": { "hono": "1" } }',
  "package-lock.json": "{}",
  "src/storage/disk.ts": "",
  "src/http/app.ts": "",
  "deploy/chart.yaml": "",
  "test/report.ts": "",
};
const STORAGE: Scope = { covers: ["src/storage/"], sample: "b" };
const MEASUREMENT: Scope = { covers: [] };
const NEW_DEPENDENCY = '{ "dependencies": { "hono": "2" } }';
const NEW_TOOL = '{ "dependencies": { "hono": "1" }, "devDependencies": { "knip": "2" } }';

test.each<[string, string, Scope, keyof typeof FILES, string]>([
  ["covered code", "a,b", STORAGE, "src/storage/disk.ts", "fix();"],
  ["other code", "b", STORAGE, "src/http/app.ts", "fix();"],
  ["a comment", "", STORAGE, "src/storage/disk.ts", "/** Why. */"],
  ["a report", "", STORAGE, "test/report.ts", 'print("Done");'],
  ["a dependency", "a,b", STORAGE, "package.json", NEW_DEPENDENCY],
  ["a development dependency", "", STORAGE, "package.json", NEW_TOOL],
  ["the lockfile", "", STORAGE, "package-lock.json", "{}\n"],
  ["an unused chart", "", STORAGE, "deploy/chart.yaml", "a: 1\n"],
  ["a used chart", "a,b", { covers: ["deploy/"] }, "deploy/chart.yaml", "a: 1\n"],
  ["measured code", "", MEASUREMENT, "src/storage/disk.ts", "fix();"],
  ["a measured dependency", "", MEASUREMENT, "package.json", NEW_DEPENDENCY],
])("a change to %s repeats the runs [%s]", (_, repeated, scope, changed, newText) => {
  const root = mkdtempSync(join(tmpdir(), "gyre-digests-"));
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const before = readProduct(root);
  writeFileSync(join(root, changed), newText);
  const after = readProduct(root);
  rmSync(root, { recursive: true });
  const due = ["a", "b"].filter(
    (run) => digestsOf(before, scope, run).covered !== digestsOf(after, scope, run).covered,
  );
  expect(due.join()).toBe(repeated);
});
