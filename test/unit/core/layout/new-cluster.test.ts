import { describe, expect, test } from "bun:test";
import { type NodeId, parseClusterId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { validateLayout } from "../../../../src/core/layout/layout-checks.ts";
import { layoutOfNewCluster } from "../../../../src/core/layout/new-cluster.ts";
import { withTargetLayout } from "../../../../src/core/rebalance/target-layout.ts";
import { withMembers, withNamespace } from "../../../support/layout-at-once.ts";
import { hash, next, six } from "../../../support/layout-cases.ts";
import { machines, member, nodeId } from "../../../support/placement-cases.ts";
import { cluster, settle } from "../../../support/rebalance-cases.ts";

/** Reverses the order of ids. */
const renamed = (former: NodeId): NodeId =>
  parseNodeId([...former].map((digit) => (15 - Number.parseInt(digit, 16)).toString(16)).join(""));
const ids = { clusterId: parseClusterId("d".repeat(32)), nodeId: renamed };

/** Six nodes and one extra namespace. */
const former = next(withNamespace(six(), "shop", { n: 2 }, hash));

describe("a cluster made of another one's backups", () => {
  test("has the same namespaces, and each row where it was, under other ids", () => {
    const doc = layoutOfNewCluster(former, ids, null);
    expect(doc === null ? "nothing" : validateLayout(doc)).toBeNull();
    expect(doc?.clusterId).toBe(ids.clusterId);
    expect(doc?.namespaces).toEqual(former.namespaces);
    expect(doc?.members.map(({ id }) => renamed(id)).sort()).toEqual(
      former.members.map(({ id }) => id),
    );
    for (const [policy, assignment] of Object.entries(doc?.assignments ?? {})) {
      expect(assignment.map((owners) => owners.map(renamed))).toEqual(
        (former.assignments[policy] ?? []).map((owners) => [...owners]),
      );
    }
  });

  test("from one node's backup has only that node, which owns everything, even after a policy change", () => {
    const changed = next(withTargetLayout(former, { policies: { "n=2": { n: 4 } } }, hash));
    const doc = layoutOfNewCluster(changed, ids, nodeId(3));
    expect(doc === null ? "nothing" : validateLayout(doc)).toBeNull();
    expect(doc).toMatchObject({
      formed: true,
      expect: 1,
      removed: [],
      voters: [renamed(nodeId(3))],
    });
    for (const assignment of Object.values(doc?.assignments ?? {})) {
      expect(assignment.every((owners) => owners.join() === renamed(nodeId(3)))).toBe(true);
    }
  });

  test("keeps the labels, and finishes a labelling under its own ids unless it has one node", () => {
    const members = machines({ a: 2, b: 2, c: 2 });
    const labelling = next(withTargetLayout(cluster(6), { members }, hash));
    const whole = layoutOfNewCluster(labelling, ids, null);
    if (whole === null) throw new Error("no layout");
    expect(whole.members).toEqual(
      expect.arrayContaining(labelling.members.map((one) => ({ ...one, id: renamed(one.id) }))),
    );
    expect(whole.relabelling).toEqual({ since: whole.version });
    expect(whole.regrouping?.before.map(({ id }) => id)).toEqual(whole.members.map(({ id }) => id));
    expect(settle(whole).end).toBe("settled");
    const single = layoutOfNewCluster(labelling, ids, nodeId(3));
    expect([single?.relabelling, single?.regrouping]).toEqual([undefined, undefined]);
  });

  // The later version's parent is a document of the former cluster, so no node could have adopted it.
  test("never has consecutive versions, even if the backups do", () => {
    const versions = [six(), former].map((doc) => layoutOfNewCluster(doc, ids, null)?.version ?? 0);
    expect(former.version - six().version).toBe(1);
    expect((versions[1] ?? 0) - (versions[0] ?? 0)).toBeGreaterThan(1);
  });

  test("cannot be made of a gateway, nor of a node that was no member", () => {
    const gateway = { ...member(7), role: "gateway" as const };
    const change = withMembers(former, [gateway], [], hash);
    if (change.status !== "next") throw new Error(change.status);
    expect(layoutOfNewCluster(change.document, ids, gateway.id)).toBeNull();
    expect(layoutOfNewCluster(former, ids, nodeId(9))).toBeNull();
    expect(layoutOfNewCluster(change.document, ids, null)?.members).toHaveLength(6);
  });
});
