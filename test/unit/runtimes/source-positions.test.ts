import { expect, test } from "bun:test";
import {
  createTranslator,
  withSourcePositions,
} from "../../../runtimes/system/source-positions.ts";
import { positionsOf } from "../../../scripts/build/bundle-positions.mjs";

const BUNDLE = "/opt/my (1)/node.js";
/**
 * Line 1 of the bundle has no source. Line 2 is from a.ts:7. Line 3 is from a.ts:12, from column 40 on a.ts:13, and from
 * column 55 on a.ts:11. Line 4 is from the first line of a package.
 */
const MAP = {
  sources: ["src/a.ts", "../../elsewhere/node_modules/b/b.js"],
  mappings: ";AAMA;AAKA,CAAC,sCACA,eAFA;ACVA",
};
const translate = createTranslator(positionsOf(MAP), [BUNDLE]);

test.each([
  ["2:1", "src/a.ts:7"],
  ["3:39", "src/a.ts:12"],
  ["3:40", "src/a.ts:13"],
  ["3:90", "src/a.ts:11"],
  ["4:1", "node_modules/b/b.js:1"],
])("position %s of the bundle is %s in every frame", (position, source) => {
  const trace = (at: string) => `Error: no\n    at f (${at})\n    at ${at}`;
  expect(translate(trace(`${BUNDLE}:${position}`))).toBe(trace(source));
});

test("a position without a source, or in another file, stays as it is", () => {
  for (const text of [`${BUNDLE}:1:5`, `${BUNDLE}:0:0`, "/opt/node.js:2:1"])
    expect(translate(text)).toBe(text);
});

test("without a bundle, a trace stays as it is", () => {
  const { stack = "" } = new Error("no");
  expect(withSourcePositions(stack)).toBe(stack);
});
