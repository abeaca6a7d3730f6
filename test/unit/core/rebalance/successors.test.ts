import { expect, test } from "bun:test";
import { successorsByStripe } from "../../../../src/core/rebalance/successors.ts";
import { nodeId } from "../../../support/placement-cases.ts";

const old = (stripe: number) => ({ id: nodeId(stripe), stripe });
const fresh = (stripe: number) => ({ id: nodeId(100 + stripe), stripe });

test("members are succeeded by stripe, then in order, and then not at all", () => {
  const successors = successorsByStripe([old(4), old(2), old(5)], [fresh(2), fresh(0)]);
  expect([2, 4, 5].map((stripe) => successors.get(old(stripe).id))).toEqual([
    fresh(2).id,
    fresh(0).id,
    null,
  ]);
});

test("a node without a label is succeeded by stripe 0", () => {
  const successors = successorsByStripe([{ id: nodeId(9) }], [fresh(1), fresh(0)]);
  expect(successors.get(nodeId(9))).toBe(fresh(0).id);
});
