/** The replication factor is part of the target layout, like the membership: rebalance rounds follow it. */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { atOnce } from "../../../../src/core/base/steps.ts";
import type { PlacementPolicy } from "../../../../src/core/layout/layout.ts";
import { replicationFactor } from "../../../../src/core/layout/layout.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import { shapeOf } from "../../../../src/core/layout/placement-shape.ts";
import { lostShards, writtenOff } from "../../../../src/core/rebalance/lost-shards.ts";
import { stoppedRebalance } from "../../../../src/core/rebalance/round-steps.ts";
import { withTargetLayout } from "../../../../src/core/rebalance/target-layout.ts";
import { withNamespace } from "../../../support/layout-at-once.ts";
import { hash, next, six } from "../../../support/layout-cases.ts";
import { drawnPolicy, member, nodeId } from "../../../support/placement-cases.ts";
import { cluster, diligent, leaver, settle, stepOf } from "../../../support/rebalance-cases.ts";

const copies = (policy: PlacementPolicy, name = "default") => ({ policies: { [name]: policy } });
const sizes = (document: ReturnType<typeof six>, name = "default") => [
  ...new Set(document.assignments[name]?.map((owners) => owners.length)),
];

describe("the copies of a policy", () => {
  test("can rise and fall: setting the target moves nothing, and each step is legal", () => {
    const two = cluster(4, 2);
    const targetLayout = next(withTargetLayout(two, copies({ n: 3 }), hash));
    expect(legalSuccessor(two, targetLayout, hash)).toBeNull();
    expect(targetLayout.assignments).toEqual(two.assignments);
    const three = settle(targetLayout);
    expect([three.end, sizes(three.current)]).toEqual(["settled", [3]]);
    const back = settle(next(withTargetLayout(three.current, copies({ n: 2 }), hash)));
    expect([back.end, sizes(back.current)]).toEqual(["settled", [2]]);
  });

  test("move to the regions that the policy names, and leave the others", () => {
    const targetLayout = next(withTargetLayout(six(), copies({ regions: { eu: 2, us: 1 } }), hash));
    const { current } = settle(targetLayout);
    const regions = new Map(current.members.map(({ id, region }) => [id, region as string]));
    const places = current.assignments["default"]?.map((owners) =>
      owners.map((owner) => regions.get(owner)).sort(),
    );
    expect(new Set(places?.map((each) => each.join()))).toEqual(new Set(["eu,eu,us"]));
  });

  test("can change together with the leavers", () => {
    const targetLayout = { ...copies({ n: 2 }), leaves: [leaver(1)] };
    const { current } = settle(next(withTargetLayout(cluster(3), targetLayout, hash)));
    expect([current.members.length, sizes(current)]).toEqual([2, [2]]);
  });

  test("change for one policy alone, which keeps its name", () => {
    const before = next(withNamespace(six(), "two", { n: 2 }, hash));
    const { current } = settle(next(withTargetLayout(before, copies({ n: 4 }, "n=2"), hash)));
    expect([sizes(current), sizes(current, "n=2")]).toEqual([[3], [4]]);
    // A later request for two copies gets two.
    const later = next(withNamespace(current, "new", { n: 2 }, hash));
    expect(later.policies[later.namespaces.at(-1)?.policy ?? ""]).toEqual({ n: 2 });
    expect(legalSuccessor(current, later, hash)).toBeNull();
  });

  test("remain the target when the rebalance is stopped, and can be reverted", () => {
    const targetLayout = next(withTargetLayout(cluster(4, 2), copies({ n: 3 }), hash));
    const copying = stepOf(targetLayout, diligent(targetLayout));
    if (copying.status !== "next") throw new Error(copying.status);
    const stopped = stoppedRebalance(copying.document, hash);
    expect(settle(stopped)).toMatchObject({ acts: [], end: "waits" });
    const back = next(withTargetLayout(stopped, { ...copies({ n: 2 }), resumes: true }, hash));
    expect(settle(back)).toMatchObject({ acts: [], end: "settled" });
  });

  test("match the last target in the end, whatever targets came before", async () => {
    await fc.assert(
      fc.property(fc.array(drawnPolicy, { minLength: 1, maxLength: 4 }), (targets) => {
        let current = six();
        for (const policy of targets) {
          const change = withTargetLayout(
            current,
            { ...copies(policy), acceptsFewerCopies: true },
            hash,
          );
          if (change.status !== "next") continue;
          // The next target arrives while the first round of this one is copying.
          expect(legalSuccessor(current, change.document, hash)).toBeNull();
          const step = stepOf(change.document);
          current = step.status === "next" ? step.document : change.document;
        }
        const { current: last, end } = settle(current);
        const policy = last.policies["default"] as PlacementPolicy;
        const possible = shapeOf(last.members, policy).copies;
        expect(possible).toBeLessThanOrEqual(replicationFactor(policy));
        expect([end, sizes(last)]).toEqual(["settled", [possible]]);
      }),
      { numRuns: 100, seed: 7 },
    );
  });

  test("are the way out when all nodes of a region have burnt down", () => {
    const before = next(withNamespace(six(), "near", { regions: { eu: 2 } }, hash));
    const gone = before.members.filter(({ region }) => region === "eu").map(({ id }) => id);
    const leaves = gone.map((id) => ({ id, successor: null, isLost: true }));
    expect(withTargetLayout(before, { leaves }, hash)).toMatchObject({
      reason: expect.stringMatching(/policy eu=2 .*or change its copies in the same plan/),
    });
    const targetLayout = next(
      withTargetLayout(before, { leaves, ...copies({ regions: { us: 2 } }, "eu=2") }, hash),
    );
    expect(lostShards(targetLayout)).toHaveLength(16);
    const { current, end } = settle(atOnce(writtenOff(targetLayout)), new Set(gone));
    expect([end, current.removed, sizes(current, "eu=2")]).toEqual(["settled", gone.sort(), [2]]);
  });

  const refused: readonly [string, PlacementPolicy, string, RegExp][] = [
    ["that nodes cannot hold", { n: 7 }, "default", /want 7 copies .*hold only 6: add a node/],
    ["that a region cannot hold", { regions: { eu: 3 } }, "default", /\(eu=3\).*hold only 2/],
    ["in a region without nodes", { regions: { de: 1 } }, "default", /region de; there are: ap eu/],
    ["that are none", { n: 0 }, "default", /from 1 to 16/],
    ["of a policy that there is not", { n: 2 }, "other", /no placement policy other/],
  ];
  for (const [name, policy, of, reason] of refused) {
    test(`are refused ${name}`, () => {
      const change = withTargetLayout(six(), copies(policy, of), hash);
      expect(change.status === "invalid" ? change.reason : change.status).toMatch(reason);
    });
  }

  test("may be fewer than the replication factor until nodes join, if an operator accepts that", () => {
    const targetLayout = { ...copies({ n: 5 }), acceptsFewerCopies: true };
    const { current } = settle(next(withTargetLayout(cluster(4), targetLayout, hash)));
    expect(sizes(current)).toEqual([4]);
    const members = [{ ...(current.members[0] as (typeof current.members)[0]), id: nodeId(9) }];
    expect(sizes(settle(next(withTargetLayout(current, { members }, hash))).current)).toEqual([5]);
  });

  test("are not reduced by removing a node that owns nothing, unless it was to take a leaver's place", () => {
    const joiner = member(3);
    const removal = { leaves: [{ id: joiner.id, successor: null, isLost: true }] };
    const joined = next(withTargetLayout(cluster(1), { members: [joiner] }, hash));
    expect(withTargetLayout(joined, removal, hash).status).toBe("next");
    expect(withTargetLayout(settle(joined).current, removal, hash).status).toBe("invalid");
    const replace = { members: [joiner], leaves: [leaver(1, { successor: joiner.id })] };
    const replacing = next(withTargetLayout(cluster(3), replace, hash));
    expect(withTargetLayout(replacing, removal, hash).status).toBe("invalid");
  });

  test("never change together with namespaces, nor before the first rebalance", () => {
    const before = six();
    const namespace = next(withNamespace(before, "x", { name: "default" }, hash));
    const policies = { default: { n: 2 } };
    expect(legalSuccessor(before, { ...namespace, policies }, hash)).not.toBeNull();
    const settled = settle(next(withTargetLayout(before, copies({ n: 2 }), hash))).current;
    const more = next(withNamespace(settled, "x", { name: "default" }, hash));
    const both = { ...more, policies: { default: { n: 3 } } };
    expect(legalSuccessor(settled, both, hash)).toMatch(/changes with namespaces/);
  });
});
