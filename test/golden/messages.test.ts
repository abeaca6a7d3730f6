import { expect, test } from "bun:test";
import { declaredKinds, goldenNames, headingOf, readGolden } from "../support/golden-messages.ts";

const kinds = await declaredKinds();

test("each kind of peer message has a golden file, and each golden file a kind", () => {
  expect(kinds.map(({ name }) => name).sort()).toEqual(goldenNames().sort());
});

test.each(kinds)("$name keeps its number and its rule for a full disk", (kind) => {
  expect(readGolden(kind.name)?.heading).toBe(headingOf(kind));
  expect(readGolden(kind.name)?.exchanges.length).toBeGreaterThan(0);
});
