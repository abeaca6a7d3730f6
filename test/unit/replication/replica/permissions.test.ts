import { describe, expect, test } from "vitest";
import type { Replication } from "../../../../src/replication/replica/context.ts";
import { routeOf } from "../../../../src/replication/routing/route.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

/** What the node refuses to do, for the key `k` of which it is an owner. */
function refused(c: ReplicationCluster, { may, membership }: Replication): string[] {
  const layout = membership.layout();
  const route = layout === undefined ? undefined : routeOf(layout, c.key("k"));
  if (route === undefined) throw new Error("the key has no owners");
  const allowed = {
    showRows: may.showRows,
    coordinate: may.coordinate,
    countForAllShards: may.countForAllShards,
    countForShard: may.countForShard(route),
    countForAllRows: may.countForAllRows,
    countForRow: may.countForRow(c.key("k")),
    showAsAll: may.showAsAll,
    reportRestored: may.reportRestored,
  };
  return Object.entries(allowed).flatMap(([act, isAllowed]) => (isAllowed ? [] : [act]));
}

describe("a node", () => {
  test("whose rows are whole may do everything", () => {
    const c = new ReplicationCluster(["eu", "us", "ap"]);
    expect(refused(c, c.node(0).replication)).toEqual([]);
  });

  test("that may be a copy shows nothing and leaves puts to others", () => {
    const c = new ReplicationCluster(["eu", "us", "ap"]);
    c.unsure.add(c.node(0).id);
    expect(refused(c, c.node(0).replication)).toEqual(["showRows", "coordinate"]);
    expect(refused(c, c.node(1).replication)).toEqual([]);
  });

  test("that has lost its database shows what it has, and counts for nothing", () => {
    const c = new ReplicationCluster(["eu", "us", "ap"], 3, { rebuilding: [0] });
    expect(refused(c, c.node(0).replication)).toEqual(["countForAllShards", "countForShard"]);
  });

  test("that has lost one row does not count for that row alone", () => {
    const c = new ReplicationCluster(["eu", "us", "ap"]);
    const { replication } = c.node(0);
    replication.rebuild.beforeOverwrite(c.key("k"));
    expect(refused(c, replication)).toEqual(["countForAllRows", "countForRow"]);
    expect(replication.may.countForRow(c.key("other"))).toBe(true);
  });

  test("that is still moving restored rows does not report on them", () => {
    const c = new ReplicationCluster(["eu", "us", "ap"]);
    const { replication, store } = c.node(0);
    store.isRestoring = true;
    expect(refused(c, replication)).toEqual(["reportRestored"]);
  });
});
