import { expect, test } from "bun:test";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import type { ActiveLayout } from "../../../../src/core/layout/active-layout.ts";
import type { ChangesPage } from "../../../../src/replication/watch/changes-message.ts";
import { vouchersOf } from "../../../../src/replication/watch/vouchers.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

test("a page counts only with generations, and unless another knows a newer database of its source", () => {
  const cluster = new ReplicationCluster(["eu", "us", "ap"]);
  const layout = cluster.node(0).replication.membership.layout() as ActiveLayout;
  const ids = layout.document.members.map(({ id }) => id);
  const vouching = (...lists: (number[] | undefined)[]): number[] => {
    const pages = lists.map((generations, at) => [ids[at], { generations }]);
    const vouchers = vouchersOf(layout, new Map(pages as [NodeId, ChangesPage][]));
    return [...vouchers].map((id) => ids.indexOf(id));
  };
  expect(vouching([1, 1, 1], [1, 1, 0], [0, 1, 1])).toEqual([0, 1, 2]);
  expect(vouching([1, 1, 1], undefined, [1, 1, 1])).toEqual([0, 2]);
  expect(vouching([1, 1, 1], [2, 1, 1], [1, 1, 1])).toEqual([1, 2]);
});
