import { expect, test } from "bun:test";
import { NEMESES, type Nemesis, strikeWhile } from "./nemeses.ts";
import type { Strike } from "./strike.ts";

test.each([
  ["none", 0],
  ["skew", 3],
])("three strikes of %s count as %d faults", async (name, faults) => {
  const strike = {
    cluster: { node: () => ({ control: () => undefined }) },
    random: () => 0.5,
    wait: () => Promise.resolve(true),
    note: () => undefined,
  } as unknown as Strike;
  const nemesis = NEMESES.find((each) => each.name === name) as Nemesis;
  let left = 3;
  expect(await strikeWhile(nemesis, strike, () => left-- > 0)).toBe(faults);
});
