import { describe, expect, test } from "bun:test";
import type { PartitionId } from "../../../../src/core/base/ids.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { LayoutDocument, LayoutMember } from "../../../../src/core/layout/layout.ts";
import { stripeTable } from "../../../../src/core/layout/stripe-rule.ts";
import { countTowardsExpect } from "../../../../src/core/layout/stripes.ts";
import { forecast } from "../../../../src/core/rebalance/plan.ts";
import { stoppedRebalance } from "../../../../src/core/rebalance/round-steps.ts";
import {
  type TargetLayout,
  withTargetLayout,
} from "../../../../src/core/rebalance/target-layout.ts";
import { withMembers } from "../../../support/layout-at-once.ts";
import { first, hash, next } from "../../../support/layout-cases.ts";
import {
  machines,
  member,
  nodeId,
  onMachine,
  supervised,
} from "../../../support/placement-cases.ts";
import { leaver, settle } from "../../../support/rebalance-cases.ts";

function founded([one, ...rest]: readonly LayoutMember[]): LayoutDocument {
  return next(withMembers(first(1, { n: 3 }, one), rest, [], hash));
}

const ordered = (current: LayoutDocument, target: TargetLayout): LayoutDocument =>
  next(withTargetLayout(current, target, hash));

const stripeOf = ({ members }: LayoutDocument, node: number): number | undefined =>
  members.find(({ id }) => id === nodeId(node))?.stripe;

const partitionsOf = ({ partitions }: LayoutDocument): PartitionId[] =>
  Array.from({ length: partitions }, (_, p) => p as PartitionId);

describe("a node that is labelled by hand", () => {
  const labelled = machines({ a: 3, b: 1, c: 1 });
  const before = founded(labelled);
  const newcomer = onMachine(member(9), "a");

  test("gets the lowest free stripe, and keeps it", () => {
    expect([0, 1, 2].map((node) => stripeOf(before, node)).sort()).toEqual([0, 1, 2]);
    const holed = settle(ordered(before, { leaves: [leaver(0)] })).current;
    expect(withTargetLayout(holed, { members: labelled.slice(1) }, hash).status).toBe("unchanged");
    expect(stripeOf(ordered(holed, { members: [newcomer] }), 9)).toBe(0);
  });

  test("inherits the stripe and the shards of its leaver, though a lower stripe is free", () => {
    const holed = settle(ordered(before, { leaves: [leaver(0)] })).current;
    const leaves = [{ ...leaver(1), successor: newcomer.id }];
    const replaced = ordered(holed, { members: [newcomer], leaves });
    expect(stripeOf(replaced, 9)).toBe(stripeOf(before, 1) ?? -1);
    expect(forecast(replaced).moves).toMatchObject([{ from: nodeId(1), to: newcomer.id }]);
    const stopped = stoppedRebalance(replaced, hash);
    expect([1, 2, 9].map((node) => stripeOf(stopped, node)).sort()).toEqual([0, 1, 2]);
  });

  test("gives way to a supervised member that declares its stripe", () => {
    const after = ordered(before, { members: [{ ...newcomer, stripe: 0, cores: 1 }] });
    expect([stripeOf(after, 9), stripeOf(after, 0)]).toEqual([0, 3]);
  });
});

test("a supervisor counts once towards a new cluster, when all its members are there", () => {
  const members = supervised([3, 2]);
  expect(countTowardsExpect(members)).toBe(2);
  expect(countTowardsExpect(members.slice(1))).toBe(1);
  expect(countTowardsExpect([...members, member(900), member(901, { role: "gateway" })])).toBe(3);
});

test("a rebalance ends, though machines that own only some partitions change their cores", () => {
  const grown = settle(
    ordered(founded(supervised([1, 1, 2, 2, 3])), { members: supervised([4, 4, 4, 4, 4]) }),
  );
  expect([grown.end, forecast(grown.current).shards]).toEqual(["settled", 0]);
});

describe("a machine's member for a shard", () => {
  const gateways = supervised([0, 0, 0, 0, 0, 2]).map(
    (one): LayoutMember => ({ ...one, role: "gateway" }),
  );
  const document = founded([...supervised([3, 3, 3, 3, 3]), ...gateways]);
  const byRule = (stripes: readonly number[], partition: PartitionId): number =>
    stripes[stripeTable(stripes, document.partitions)[partition] as number] as number;

  test("is its owner there, or else the one that the rule picks, whichever member asks", () => {
    // During a rebalance, the owners are not those of the rule.
    const growing = compileLayout(ordered(document, { members: supervised([4]) }));
    for (const p of partitionsOf(document)) {
      const onMachine = [0, 1, 2, 3].map(nodeId);
      const owner = growing.owners("default", p).reads.find((id) => onMachine.includes(id));
      const expected = owner ?? nodeId(byRule([0, 1, 2, 3], p));
      for (const node of onMachine) expect(growing.memberFor(node, "default", p)).toBe(expected);
    }
  });

  test("is never a member that is lost", () => {
    const layout = compileLayout(ordered(document, { leaves: [{ ...leaver(1), isLost: true }] }));
    const picked = partitionsOf(document).map((p) => layout.memberFor(nodeId(0), "default", p));
    expect(new Set(picked)).toEqual(new Set([nodeId(0), nodeId(2)]));
  });

  test("follows the rule among gateways, and is the node itself for a stranger", () => {
    const layout = compileLayout(document);
    for (const p of partitionsOf(document)) {
      expect(layout.memberFor(nodeId(500), "default", p)).toBe(nodeId(500 + byRule([0, 1], p)));
      expect(layout.memberFor(nodeId(999), "default", p)).toBe(nodeId(999));
    }
  });

  test("is the first fallback", () => {
    const layout = compileLayout(document);
    for (const p of partitionsOf(document)) {
      const [owner = nodeId(0)] = layout.owners("default", p).reads;
      const [fallback = owner] = layout.fallbacks("default", p, owner);
      expect(fallback).toBe(layout.memberFor(fallback, "default", p));
    }
  });
});
