import { expect, test } from "bun:test";
import { assignSlots, colourOfSlot } from "../../../../src/dashboard/app/model/node-colours.ts";

// Regression: healthy nodes were red and orange.
test("nodes get different colours, and none is red or orange", () => {
  const colours = Array.from({ length: 64 }, (_, slot) => colourOfSlot(slot));
  expect(new Set(colours).size).toBe(64);
  const hues = colours.map((colour) => Number(/([\d.]+)\)$/.exec(colour)?.[1]));
  expect(hues.filter((hue) => !(hue >= 120 && hue <= 335))).toEqual([]);
});

test("a node keeps its slot, and a new one whose slot is taken gets the next", () => {
  const known = assignSlots({ gone: 4 }, ["00000003b"]);
  expect(known).toEqual({ "00000003b": 3 });
  expect(assignSlots(known, ["00000003a", "00000003b"])).toEqual({
    "00000003a": 4,
    "00000003b": 3,
  });
});
