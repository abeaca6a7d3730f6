/** Changes of a cluster whose nodes share machines, from the order to the settled layout. */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { NodeId, PartitionId } from "../../../../src/core/base/ids.ts";
import { atOnce } from "../../../../src/core/base/steps.ts";
import type { LayoutDocument, LayoutMember } from "../../../../src/core/layout/layout.ts";
import { validateLayout } from "../../../../src/core/layout/layout-checks.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import { assign } from "../../../../src/core/layout/placement.ts";
import { forcedLayout } from "../../../../src/core/rebalance/forced-layout.ts";
import { lostShards } from "../../../../src/core/rebalance/lost-shards.ts";
import { forecast } from "../../../../src/core/rebalance/plan.ts";
import { begunRound, withVoters } from "../../../../src/core/rebalance/round-steps.ts";
import {
  type TargetLayout,
  withTargetLayout,
} from "../../../../src/core/rebalance/target-layout.ts";
import { withMembers, withNamespace } from "../../../support/layout-at-once.ts";
import { first, hash, next } from "../../../support/layout-cases.ts";
import {
  machines,
  member,
  nodeId,
  onMachine,
  regionOf,
  zoneOf,
} from "../../../support/placement-cases.ts";
import { cluster, leaver, settle } from "../../../support/rebalance-cases.ts";

function founded([one, ...rest]: readonly LayoutMember[]): LayoutDocument {
  return next(withMembers(first(rest.length + 1, { n: 3 }, one), rest, [], hash));
}

function ordered(current: LayoutDocument, target: TargetLayout): LayoutDocument {
  const document = next(withTargetLayout(current, target, hash));
  expect(legalSuccessor(current, document, hash)).toBeNull();
  return document;
}

function refusal(current: LayoutDocument, target: TargetLayout): string {
  const change = withTargetLayout(current, target, hash);
  return change.status === "invalid" ? change.reason : change.status;
}

/** The labels of the nodes' machines, such as "abc". */
function labels({ members }: LayoutDocument, nodes: readonly NodeId[]): string {
  const found = members.filter(({ id }) => nodes.includes(id));
  return found
    .map(({ machine }) => machine ?? "-")
    .sort()
    .join("");
}

function ownerLabels(document: LayoutDocument, policy = "default"): string[] {
  return [...new Set(document.assignments[policy]?.map((owners) => labels(document, owners)))];
}

/** Nodes 0 and 1 are on machine a, 2 and 3 on b, and 4 and 5 on c. */
const pairs = () => founded(machines({ a: 2, b: 2, c: 2 }));

describe("labelling", () => {
  test("node by node, in any order, ends with one copy and one voter on each machine", async () => {
    const labelled = machines({ a: 4, b: 1, c: 2 });
    await fc.assert(
      fc.property(fc.shuffledSubarray(labelled, { minLength: 7 }), (order) => {
        let current = cluster(7);
        for (const one of order) current = settle(ordered(current, { members: [one] })).current;
        expect([ownerLabels(current), labels(current, current.voters)]).toEqual([["abc"], "abc"]);
      }),
      { numRuns: 10 },
    );
  });

  test("changes the voters even if no shard moves", () => {
    const members = machines({ a: 4, b: 1, c: 1 }).map((one) => ({
      ...one,
      zone: zoneOf(one.machine ?? ""),
    }));
    const unlabelled = founded(members.map(({ machine: _, ...plain }) => plain));
    const { partitions } = unlabelled;
    const striped = assign({ previous: null, members, policy: { n: 3 }, partitions });
    const before = { ...unlabelled, assignments: { default: striped } };
    const target = ordered(before, { members });
    expect(labels(target, target.voters)).toBe("aaabc");
    const { current, acts } = settle(target);
    expect(acts).not.toContain("begin");
    expect(labels(current, current.voters)).toBe("abc");
    expect(before.voters).toEqual(expect.arrayContaining([...current.voters]));
  });

  test("that leaves two machines for three copies needs a confirmation", () => {
    const members = machines({ a: 2, b: 1 });
    expect(refusal(cluster(3), { members })).toMatch(/only 2 would be left.*add a machine/);
    const { current } = settle(ordered(cluster(3), { members, acceptsFewerCopies: true }));
    expect([ownerLabels(current), current.voters.length]).toEqual([["ab"], 1]);
  });
});

describe("copies are limited by machines", () => {
  test("when nodes leave", () => {
    expect(refusal(pairs(), { leaves: [leaver(0), leaver(2), leaver(4)] })).toBe("next");
    expect(refusal(pairs(), { leaves: [leaver(0), leaver(1)] })).toMatch(/only 2.*machine/);
  });

  test("when a policy changes", () => {
    expect(refusal(pairs(), { policies: { default: { n: 4 } } })).toMatch(/only 3.*machine/);
  });

  test("in a new namespace, until another machine joins", () => {
    const wide = next(withNamespace(pairs(), "wide", { n: 4 }, hash));
    expect([validateLayout(wide), ownerLabels(wide, "n=4")]).toEqual([null, ["abc"]]);
    const { current } = settle(ordered(wide, { members: [onMachine(member(6), "d")] }));
    expect(ownerLabels(current, "n=4")).toEqual(["abcd"]);
  });

  test("when a machine's only node is replaced by one on another machine", () => {
    const members = [onMachine(member(3), "b")];
    const leaves = [leaver(0, { successor: nodeId(3) })];
    const three = founded(machines({ a: 1, b: 1, c: 1 }));
    expect(refusal(three, { members, leaves })).toMatch(/only 2.*machine/);
  });
});

describe("a machine in two zones", () => {
  const elsewhere = (number: number) => onMachine(member(number, { zone: zoneOf("b") }), "a");

  test("is refused in a join, a target layout and a document", () => {
    const reason = /^Machine a must lie in one zone.* eu\/b/;
    const joined = withMembers(pairs(), [elsewhere(6)], [], hash);
    expect(joined).toEqual({ status: "invalid", reason: expect.stringMatching(reason) });
    expect(refusal(pairs(), { members: [elsewhere(0)] })).toMatch(reason);
    const abroad = onMachine(member(6, { region: regionOf("us") }), "a");
    expect(refusal(pairs(), { members: [abroad] })).toMatch(/one zone.* us\/a/);
    const members = pairs().members.map((one) => (one.id === nodeId(0) ? elsewhere(0) : one));
    expect(validateLayout({ ...pairs(), members })).toMatch(reason);
  });

  test("does not arise when all its members move together, or the others are lost", () => {
    expect(settle(ordered(pairs(), { members: [elsewhere(0), elsewhere(1)] })).end).toBe("settled");
    const members = [elsewhere(0)];
    expect(refusal(pairs(), { members, leaves: [leaver(1)] })).toMatch(/one zone/);
    const lost = ordered(pairs(), { members, leaves: [leaver(1, { isLost: true })] });
    expect(refusal(lost, { stays: [nodeId(1)] })).toMatch(/one zone/);
  });
});

describe("a member of a machine", () => {
  test("that votes and leaves is followed by another member of its machine", () => {
    const before = pairs();
    const voter = before.voters.includes(nodeId(0)) ? 0 : 1;
    const { current, end } = settle(ordered(before, { leaves: [leaver(voter)] }));
    expect([end, labels(current, current.voters)]).toEqual(["settled", "abc"]);
    expect(current.voters).toContain(nodeId(1 - voter));
  });

  test("gives all its shards to a successor on its machine", () => {
    const leaves = [leaver(0, { successor: nodeId(6) })];
    const { moves } = forecast(ordered(pairs(), { members: [onMachine(member(6), "a")], leaves }));
    expect(moves).toEqual([{ from: nodeId(0), to: nodeId(6), shards: 8 }]);
  });

  test("is replaced on another machine as if it left and the successor joined", () => {
    const members = [onMachine(member(6), "b")];
    const replaced = ordered(pairs(), { members, leaves: [leaver(0, { successor: nodeId(6) })] });
    const left = ordered(pairs(), { members, leaves: [leaver(0)] });
    expect(forecast(replaced)).toEqual(forecast(left));
    expect(ownerLabels(settle(replaced).current)).toEqual(["abc"]);
  });

  test("is forecast to receive its shards from another member of its machine", () => {
    const members = ["a", "b", "c"].map((name, i) => onMachine(member(3 + i), name));
    const target = ordered(founded(machines({ a: 1, b: 1, c: 1 })), { members });
    const ends = forecast(target).moves.map(({ from, to }) =>
      labels(target, [from as NodeId, to as NodeId]),
    );
    expect(ends.sort()).toEqual(["aa", "bb", "cc"]);
  });
});

describe("lost machines", () => {
  const lose = (...numbers: number[]) => ({
    leaves: numbers.map((number) => leaver(number, { isLost: true })),
    acceptsFewerCopies: true,
  });

  test("one takes no shard with it, unless the shard has not moved since the labels", () => {
    expect(lostShards(ordered(pairs(), lose(0, 1)))).toEqual([]);
    expect(lostShards(ordered(pairs(), lose(0, 1, 2, 3))).length).toBe(16);
    const labelled = ordered(cluster(6), { members: machines({ a: 2, b: 2, c: 2 }) });
    const doubled = labelled.assignments["default"]?.filter((owners) =>
      labels(labelled, owners).includes("aa"),
    );
    expect(doubled?.length).toBeGreaterThan(0);
    expect(lostShards(ordered(labelled, lose(0, 1))).length).toBe(doubled?.length ?? 0);
  });

  test("a layout that is forced on the last one has one voter, and ends with one copy", () => {
    const current = founded(machines({ a: 1, b: 1, c: 3 }));
    const lost = [nodeId(0), nodeId(1)];
    const mayVote = (node: NodeId) => !lost.includes(node);
    const forced = next(
      atOnce(forcedLayout({ current, parentHash: hash, lost, mayVote, nonce: 0 })),
    );
    expect([validateLayout(forced), labels(forced, forced.voters)]).toEqual([null, "c"]);
    expect(ownerLabels(settle(forced, new Set(lost)).current)).toEqual(["c"]);
  });
});

describe("voters refuse a document with two on one machine:", () => {
  const doubled = [nodeId(0), nodeId(1), nodeId(2)].sort();

  test("owners or voters of a cluster that has never rebalanced", () => {
    const assignments = { default: new Array(16).fill(doubled) };
    expect(validateLayout({ ...pairs(), assignments })).toMatch(/two on one machine/);
    expect(validateLayout({ ...pairs(), voters: doubled })).toMatch(/on one machine/);
  });

  test("the next owners of a round, or new voters", () => {
    const current = ordered(pairs(), { members: [onMachine(member(6), "c")] });
    const round = begunRound(current, { default: new Map([[0 as PartitionId, doubled]]) }, hash);
    expect(legalSuccessor(current, round, hash)).toMatch(/two copies on one machine/);
    expect(legalSuccessor(current, withVoters(current, doubled, hash), hash)).toMatch(/voters/);
  });
});
