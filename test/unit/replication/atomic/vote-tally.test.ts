import { expect, test } from "bun:test";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { movingOwners, stableOwners } from "../../../../src/core/layout/shard-owners.ts";
import type { Vote } from "../../../../src/replication/atomic/vote.ts";
import { VoteTally } from "../../../../src/replication/atomic/vote-tally.ts";

const [A, B, C, D, E] = [..."abcde"] as [NodeId, NodeId, NodeId, NodeId, NodeId];

function vote(generations: readonly number[], counts = true): Vote {
  return { before: 0, ballot: 7, promise: 0, counts, generations, record: null };
}

test("a moving shard needs a majority of both sets, and only the read set must count", () => {
  const known = [1, 1, 1, 1, 1];
  const tally = new VoteTally(movingOwners("copying", [A, B, C], [C, D, E]), known);
  for (const node of [A, B]) tally.add(node, vote(known), 7);
  tally.add(D, vote(known, false), 7);
  expect(tally.winners(7)).toBeNull();
  expect(tally.canBeWon((node) => node === E)).toBe(true);
  expect(tally.canBeWon(() => false)).toBe(false);
  tally.add(E, vote(known, false), 7);
  expect(tally.winners(7)).toHaveLength(4);
});

test("a vote is withdrawn when another shows that its database is gone", () => {
  const tally = new VoteTally(stableOwners([A, B, C]), [1, 1, 1]);
  tally.add(A, vote([1, 1, 1]), 7);
  expect(tally.add(B, vote([2, 1, 1]), 7)).toBe(1);
  expect(tally.winners(7)).toBeNull();
  tally.add(C, vote([1, 1, 1]), 7);
  expect(tally.winners(7)).toHaveLength(2);
});

test("votes for different ballots do not add up", () => {
  const known = [1, 1, 1];
  const tally = new VoteTally(stableOwners([A, B, C]), known);
  tally.add(A, vote(known), 7);
  tally.add(B, vote(known), 8);
  expect([tally.isDisputed, tally.winners(7), tally.winners(8)]).toEqual([true, null, null]);
  tally.fail(C);
  expect(tally.canBeWon(() => true)).toBe(false);
});
