import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import { stayingMembers } from "../../../../src/core/layout/staying.ts";
import { stoppedRebalance } from "../../../../src/core/rebalance/round-steps.ts";
import { withTargetLayout } from "../../../../src/core/rebalance/target-layout.ts";
import { hash, next } from "../../../support/layout-cases.ts";
import { loadsOf, member, nodeId } from "../../../support/placement-cases.ts";
import { cluster, diligent, leaver, settle, stepOf } from "../../../support/rebalance-cases.ts";

describe("a rebalance reaches the target layout", () => {
  test("a node that joins takes its share, round by round", () => {
    const targetLayout = next(withTargetLayout(cluster(3), { members: [member(3)] }, hash));
    expect(targetLayout.assignments).toEqual(cluster(3).assignments);
    const { current, acts, end } = settle(targetLayout);
    expect(end).toBe("settled");
    expect(acts.slice(0, 3)).toEqual(["begin", "switch", "end"]);
    expect([...loadsOf(current.assignments["default"] ?? []).values()]).toEqual([12, 12, 12, 12]);
  });

  test("a leaver is removed once its shards have moved and it holds no data", () => {
    const targetLayout = next(withTargetLayout(cluster(4), { leaves: [leaver(1)] }, hash));
    const { current, acts } = settle(targetLayout);
    expect(acts.at(-1)).toBe("remove");
    expect(current.members.map(({ id }) => id)).not.toContain(nodeId(1));
    expect(current.removed).toEqual([nodeId(1)]);
  });

  test("the sole voter is never a node that is down, which would block all decisions", () => {
    const before = cluster(4, 1);
    const [down, ...leave] = before.voters;
    const targetLayout = withTargetLayout(
      before,
      { leaves: leave.map((id) => ({ ...leaver(0), id })) },
      hash,
    );
    const { current } = settle(next(targetLayout), new Set([down as NodeId]));
    const isVoter = ({ id }: { id: NodeId }) => before.voters.includes(id);
    const left = before.members.filter((one) => !isVoter(one)).map(({ id }) => id);
    expect(current.voters).toEqual(left);
  });

  test("a node that may have forgotten promises becomes a voter only when it can vote", () => {
    const targetLayout = next(
      withTargetLayout(cluster(1), { members: [member(1), member(2)] }, hash),
    );
    const forgetful = (document: LayoutDocument) => (node: NodeId) => ({
      ...diligent(document)(node),
      mayVote: node === nodeId(0),
    });
    let current = targetLayout;
    for (let step = stepOf(targetLayout, forgetful(targetLayout)); step.status === "next";) {
      current = step.document;
      step = stepOf(current, forgetful(current));
    }
    expect(current.voters).toEqual([nodeId(0)]);
    const later = stepOf(current);
    expect(later).toMatchObject({ status: "next", act: "electors" });
    expect("document" in later && later.document.voters).toHaveLength(3);
  });

  test("a leaver that held something under the newest version is waited for", () => {
    const targetLayout = next(withTargetLayout(cluster(4), { leaves: [leaver(1)] }, hash));
    let current = targetLayout;
    for (let step = stepOf(current); step.status === "next" && step.act !== "remove";) {
      current = step.document;
      step = stepOf(current);
    }
    const facts = diligent(current);
    const late = (node: NodeId) => ({ ...facts(node), emptyUnder: current.version - 1 });
    expect(stepOf(current, late)).toEqual({
      status: "waits",
      why: "handing-over",
      for: [nodeId(1)],
    });
  });

  test("a node that was declared lost and has returned hands over before it is removed", () => {
    const targetLayout = next(
      withTargetLayout(cluster(4), { leaves: [leaver(1, { isLost: true })] }, hash),
    );
    const { current } = settle(targetLayout, new Set([nodeId(1)]));
    expect(current.removed).toEqual([nodeId(1)]);
    const full = (document: LayoutDocument) => (node: NodeId) => ({
      ...diligent(document)(node),
      emptyUnder: 0,
    });
    let back = targetLayout;
    for (let i = 0; i < 40; i++) {
      const step = stepOf(back, full(back));
      if (step.status !== "next") break;
      back = step.document;
    }
    expect(stepOf(back, full(back))).toMatchObject({ status: "waits", why: "handing-over" });
  });

  test("a successor takes exactly the slots of the one that is lost", () => {
    const before = cluster(4);
    const lost = leaver(1, { successor: nodeId(7), isLost: true });
    const targetLayout = next(
      withTargetLayout(before, { members: [member(7)], leaves: [lost] }, hash),
    );
    const { current } = settle(targetLayout, new Set([nodeId(1)]));
    const expected = before.assignments["default"]?.map((owners) =>
      owners.map((owner) => (owner === nodeId(1) ? nodeId(7) : owner)).sort(),
    );
    expect(current.assignments["default"]?.map((owners) => [...owners].sort())).toEqual(
      expected ?? [],
    );
  });

  test("a stopped rebalance makes no progress until the next order", () => {
    const targetLayout = next(
      withTargetLayout(cluster(3), { members: [member(3)], leaves: [leaver(0)] }, hash),
    );
    const copying = stepOf(targetLayout);
    if (copying.status !== "next") throw new Error(copying.status);
    const stopped = stoppedRebalance(copying.document, hash);
    expect(legalSuccessor(copying.document, stopped, hash)).toBeNull();
    expect(stopped.change?.leaving).toEqual([]);
    const gone = next(
      withTargetLayout(cluster(4), { leaves: [leaver(0, { isLost: true })] }, hash),
    );
    expect(stoppedRebalance(gone, hash).change?.leaving).toEqual(gone.change?.leaving ?? []);
    expect(settle(stopped)).toEqual({ current: stopped, acts: [], end: "waits" });
    // A node that joins by itself does not resume it.
    const more = next(withTargetLayout(stopped, { members: [member(4)] }, hash));
    expect(settle(more).acts).toEqual([]);
    const again = next(withTargetLayout(more, { resumes: true }, hash));
    expect(loadsOf(settle(again).current.assignments["default"] ?? []).size).toBe(5);
  });

  // Once began and aborted a round four times a second, and each step refused the requests in flight.
  test("no round begins while most of its next owners are down", () => {
    const two = cluster(2, 2);
    const targetLayout = next(
      withTargetLayout(two, { leaves: [leaver(0)], acceptsFewerCopies: true }, hash),
    );
    const away = new Set([nodeId(1)]);
    expect(stepOf(targetLayout, diligent(targetLayout, away))).toEqual({
      status: "waits",
      why: "away",
      for: [nodeId(1)],
    });
  });

  test("two concurrent changes, one of which is reverted", () => {
    const targetLayout = next(
      withTargetLayout(cluster(3), { members: [member(3), member(4)], leaves: [leaver(0)] }, hash),
    );
    const back = next(withTargetLayout(targetLayout, { stays: [nodeId(0)] }, hash));
    const { current, end } = settle(back);
    expect(end).toBe("settled");
    expect(current.members).toHaveLength(5);
  });

  test("any target settles with full owner sets and no overloaded node", async () => {
    const scenario = fc.record({
      count: fc.integer({ min: 1, max: 6 }),
      copies: fc.integer({ min: 1, max: 4 }),
      joins: fc.integer({ min: 0, max: 4 }),
      leaves: fc.uniqueArray(fc.integer({ min: 0, max: 5 }), { maxLength: 3 }),
    });
    await fc.assert(
      fc.property(scenario, ({ count, copies, joins, leaves }) => {
        const before = cluster(count, copies);
        const change = withTargetLayout(
          before,
          {
            members: Array.from({ length: joins }, (_, i) => member(20 + i)),
            leaves: leaves.filter((i) => i < count).map((i) => leaver(i)),
            acceptsFewerCopies: true,
          },
          hash,
        );
        if (change.status !== "next") return;
        const { current, end } = settle(change.document);
        expect(end).toBe("settled");
        const owners = stayingMembers(current).length;
        const assignment = current.assignments["default"] ?? [];
        for (const set of assignment) expect(set).toHaveLength(Math.min(copies, owners));
        const loads = [...loadsOf(assignment).values()];
        expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(1);
      }),
      { numRuns: 60, seed: 16 },
    );
  });
});

describe("a rebalance round", () => {
  const targetLayout = next(withTargetLayout(cluster(3), { members: [member(3)] }, hash));
  const begun = stepOf(targetLayout, diligent(targetLayout), 100);
  if (begun.status !== "next") throw new Error(begun.status);
  const copying = begun.document;

  test("waits for the new owner and for the remaining owners", () => {
    const facts = diligent(copying);
    for (const late of [nodeId(3), nodeId(0)]) {
      const lacks = (node: NodeId) => ({
        ...facts(node),
        copied: node === late ? 0 : copying.version,
      });
      expect(stepOf(copying, lacks)).toEqual({ status: "waits", why: "copying", for: [late] });
    }
  });

  test("ignores copies made for another round", () => {
    const facts = diligent(copying);
    const step = stepOf(copying, (node) => ({ ...facts(node), copied: copying.version - 1 }));
    expect(step.status).toBe("waits");
  });

  test("is aborted when the new owner stays down, and the rebalance continues without it", () => {
    const away = new Set([nodeId(3)]);
    const step = stepOf(copying, diligent(copying, away));
    if (step.status !== "next") throw new Error(step.status);
    expect(step.act).toBe("give-up");
    expect(step.document.assignments).toEqual(cluster(3).assignments);
    expect(stepOf(step.document, diligent(step.document, away))).toEqual({
      status: "waits",
      why: "away",
      for: [nodeId(3)],
    });
  });

  test("ends only when enough of the old owners know that it has switched", () => {
    const step = stepOf(copying);
    if (step.status !== "next") throw new Error(step.status);
    const switched = step.document;
    const facts = diligent(switched);
    const old = [nodeId(0), nodeId(1)];
    const late = (node: NodeId) =>
      old.includes(node) ? { ...facts(node), version: copying.version } : facts(node);
    const waits = stepOf(switched, late);
    expect(waits).toMatchObject({ status: "waits", why: "switching" });
    expect(stepOf(switched)).toMatchObject({ status: "next", act: "end" });
  });
});

describe("a target layout is refused", () => {
  const cases: readonly [string, Parameters<typeof withTargetLayout>[1], RegExp][] = [
    ["that leaves fewer copies", { leaves: [leaver(0)] }, /wants 3 copies, and only 2/],
    ["that leaves nobody", { leaves: [0, 1, 2].map((i) => leaver(i)) }, /No storage node/],
    ["of a stranger to leave", { leaves: [leaver(9)] }, new RegExp(`${leaver(9).id} .* member`)],
    ["with a successor that is none", { leaves: [leaver(0, { successor: nodeId(9) })] }, /place/],
  ];
  for (const [name, targetLayout, reason] of cases) {
    test(name, () => {
      const change = withTargetLayout(cluster(3), targetLayout, hash);
      expect(change.status === "invalid" ? change.reason : change.status).toMatch(reason);
    });
  }
});
