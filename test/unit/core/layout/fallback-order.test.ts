import { expect, test } from "bun:test";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { orderByMachine } from "../../../../src/core/layout/fallback-order.ts";

const ids = (names: string) => names.split(" ") as NodeId[];
const machineOf = (node: NodeId) => node.slice(0, 1) as NodeId;

test("machines take turns: those without an owner, then the owner's own, and those of other owners last", () => {
  const clockwise = ids("b2 a2 a3 d1 d2 c2 e1 b3 d3");
  expect(
    orderByMachine(clockwise, "a1" as NodeId, ids("a1 b1 c1"), {
      machineOf,
      memberFor: (node) => node,
    }),
  ).toEqual(ids("d1 e1 a2 d2 a3 d3 b2 c2 b3"));
});

test("a machine's first turn goes to its member for the shard", () => {
  const memberFor = (node: NodeId) => `${machineOf(node)}1` as NodeId;
  const clockwise = ids("d3 a2 e2 d2 d1 e1");
  expect(orderByMachine(clockwise, "a1" as NodeId, ids("a1"), { machineOf, memberFor })).toEqual(
    ids("d1 e1 a2 d3 e2 d2"),
  );
});
