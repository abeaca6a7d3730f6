import { expect, test } from "bun:test";
import type { PartitionId } from "../../../../src/core/base/ids.ts";
import { atOnce } from "../../../../src/core/base/steps.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import { lostShards, writtenOff } from "../../../../src/core/rebalance/lost-shards.ts";
import { begunRound, switchedRound } from "../../../../src/core/rebalance/round-steps.ts";
import { withTargetLayout } from "../../../../src/core/rebalance/target-layout.ts";
import { withMembers } from "../../../support/layout-at-once.ts";
import { first, hash, next } from "../../../support/layout-cases.ts";
import { member, nodeId } from "../../../support/placement-cases.ts";

const rest = [1, 2, 3, 4].map((i) => member(i));
const five = next(withMembers(first(5), rest, [], hash));
const lost = (number: number) => ({ id: nodeId(number), successor: null, isLost: true });
const without = (document: LayoutDocument, ...numbers: number[]) =>
  next(withTargetLayout(document, { leaves: numbers.map(lost), acceptsFewerCopies: true }, hash));

test("a shard that has lost one of three owners has lost nothing", () => {
  expect(lostShards(without(five, 0))).toEqual([]);
});

test("a shard that has lost two of three owners continues with the third, but only on an order", () => {
  const targetLayout = without(five, 0, 1);
  const shards = lostShards(targetLayout);
  expect(shards.length).toBeGreaterThan(0);
  const off = atOnce(writtenOff(targetLayout));
  expect(legalSuccessor(five, off, hash)).toBeNull();
  expect(lostShards(off)).toEqual([]);
  for (const [partition, owners] of (off.assignments["default"] ?? []).entries()) {
    const before = five.assignments["default"]?.[partition] ?? [];
    const left = before.filter((owner) => owner !== nodeId(0) && owner !== nodeId(1));
    expect(owners).toEqual(left.length === 1 ? left : before);
  }
  // It is illegal without a loss, and must not drop a live owner.
  const assignments = { default: (off.assignments["default"] ?? []).map((o) => o.slice(0, 1)) };
  expect(legalSuccessor(five, { ...off, assignments }, hash)).toMatch(/policy default move/);
});

test("a shard that has lost all owners restarts empty on its target owners", () => {
  const off = atOnce(writtenOff(without(five, 0, 1, 2)));
  expect(legalSuccessor(five, off, hash)).toBeNull();
  const gone = [0, 1, 2].map(nodeId);
  const empty = (five.assignments["default"] ?? []).findIndex((o) =>
    o.every((n) => gone.includes(n)),
  );
  if (empty >= 0) expect(off.assignments["default"]?.[empty]).toHaveLength(2);
});

test("a switched round continues with the survivors of both sets", () => {
  const owners = five.assignments["default"]?.[0] ?? [];
  const others = five.members.map(({ id }) => id).filter((id) => !owners.includes(id));
  const round = { default: new Map([[0 as PartitionId, [owners[0], ...others] as typeof owners]]) };
  const copying = begunRound(five, round, hash);
  const begun = copying.change?.round;
  if (begun === undefined || begun === null) throw new Error("no round");
  const switched = switchedRound(copying, begun, hash);
  const leaves = others.map((id) => ({ id, successor: null, isLost: true }));
  const targetLayout = next(withTargetLayout(switched, { leaves, acceptsFewerCopies: true }, hash));
  const off = atOnce(writtenOff(targetLayout));
  expect(legalSuccessor(switched, off, hash)).toBeNull();
  expect(off.change?.round?.next["default"]?.get(0 as PartitionId)).toEqual([owners[0]] as never);
});
