import { expect, test } from "bun:test";
import { editDistance } from "../../../../src/core/text/edit-distance.ts";

test.each([
  ["region", "region", 0],
  ["regoin", "region", 1],
  ["regon", "region", 1],
  ["regiion", "region", 1],
  ["legion", "region", 1],
  ["", "zone", 4],
  ["kitten", "sitting", 3],
])("the edit distance between %j and %j is %d in both directions", (one, other, slips) => {
  expect([editDistance(one, other), editDistance(other, one)]).toEqual([slips, slips]);
});
