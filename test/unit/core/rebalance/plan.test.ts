import { expect, test } from "bun:test";
import { forecast, isAtRest } from "../../../../src/core/rebalance/plan.ts";
import { withTargetLayout } from "../../../../src/core/rebalance/target-layout.ts";
import { withMembers } from "../../../support/layout-at-once.ts";
import { first, hash, next } from "../../../support/layout-cases.ts";
import { member, nodeId } from "../../../support/placement-cases.ts";

const three = next(withMembers(first(), [member(1), member(2)], [], hash));

test("a fourth node gets a quarter, from each of the others alike", () => {
  const targetLayout = next(withTargetLayout(three, { members: [member(3)] }, hash));
  const { before, after, moves, shards } = forecast(targetLayout);
  expect([...before.values()]).toEqual([16, 16, 16]);
  expect([...after.values()]).toEqual([12, 12, 12, 12]);
  expect(moves.map(({ from }) => from).sort()).toEqual([0, 1, 2].map(nodeId).sort());
  for (const { to, shards: each } of moves) expect([to, each]).toEqual([nodeId(3), 4]);
  expect(shards).toBe(12);
  expect(isAtRest(targetLayout)).toBe(false);
  expect(isAtRest(three)).toBe(true);
});

test("a shard whose replication factor drops loses an owner, and no node gains one", () => {
  const { moves, shards } = forecast(
    next(withTargetLayout(three, { policies: { default: { n: 2 } } }, hash)),
  );
  expect(shards).toBe(16);
  expect(moves.every(({ to }) => to === null)).toBe(true);
  expect(moves.reduce((sum, move) => sum + move.shards, 0)).toBe(16);
});

test("a shard with too few copies gains an owner, and no node loses a slot", () => {
  const two = next(withMembers(first(2), [member(1)], [], hash));
  const { moves } = forecast(next(withTargetLayout(two, { members: [member(2)] }, hash)));
  expect(moves).toEqual([{ from: null, to: nodeId(2), shards: 16 }]);
});
