import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";

const manifestOf = (folder: string) =>
  JSON.parse(readFileSync(new URL(`../../${folder}/package.json`, import.meta.url), "utf8"));

test("the oldest Node of the tests is the oldest that `engines` allows", () => {
  const { node } = manifestOf("scripts/oldest-node").dependencies;
  expect(manifestOf(".").engines.node).toBe(`>=${node.replace(/\.0$/, "")}`);
});
