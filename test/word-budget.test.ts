/** Keeps the manual short. A folder that outgrows its budget has to lose repetition, or take words from another. */
import { expect, test } from "bun:test";
import { globSync, readFileSync } from "node:fs";
import { join, resolve, sep } from "node:path";

const DOCS = resolve(import.meta.dirname, "../docs");
const MANUAL_WORDS_MAX = 130_000;
/** By the entries of docs/, counted as `wc -w` does. */
const WORDS_MAX: Readonly<Record<string, number>> = {
  "README.md": 800,
  decisions: 20_800,
  development: 10_600,
  guides: 17_500,
  internals: 36_600,
  operations: 22_000,
  reference: 21_700,
};

const pages = Map.groupBy(globSync("**/*.md", { cwd: DOCS }), (path) => path.split(sep)[0] ?? "");

test.each([...pages])("docs/%s is within its word budget", (entry, paths) => {
  const text = paths.map((path) => readFileSync(join(DOCS, path), "utf8")).join("\n");
  expect(text.match(/\S+/g)?.length).toBeLessThanOrEqual(WORDS_MAX[entry] ?? 0);
});

test("each folder has a budget, and together they fit that of the manual", () => {
  expect([...pages.keys()].sort()).toEqual(Object.keys(WORDS_MAX));
  const total = Object.values(WORDS_MAX).reduce((sum, words) => sum + words);
  expect(total).toBeLessThanOrEqual(MANUAL_WORDS_MAX);
});
