/** An operator changes the replication factor of a running cluster. */
import { describe, expect, test } from "bun:test";
import { NO_ORDER, type RebalanceOrder } from "../../../../src/cluster/rebalance/control.ts";
import type { ClusterWorld, TestNode } from "../../../support/cluster-world.ts";
import { isSettled, layoutOf, shardsOf, withData } from "../../../support/ring-world.ts";

const copies = (n: number): RebalanceOrder => ({ ...NO_ORDER, policies: { default: { n } } });

async function refusal(
  world: ClusterWorld,
  node: TestNode,
  order: RebalanceOrder,
): Promise<string> {
  const outcome = await world.settle(node.cluster.rebalancer.plan(order));
  return "reason" in outcome ? `${outcome.status}: ${outcome.reason}` : outcome.status;
}

describe("an operator changes the replication factor", () => {
  test("by the plan that was shown, at a node that is no voter", async () => {
    const { world, first, last } = await withData(4, { copies: 3 });
    for (const node of world.nodes) node.bytes = 12_000;
    await world.runFor(3_000);
    const outcome = await world.settle(first.cluster.rebalancer.plan(copies(4)));
    if (outcome.status !== "planned") throw new Error(outcome.reason);
    const { plan } = outcome;
    expect(plan.policies).toEqual([
      { name: "default", before: { n: 3 }, after: { n: 4 }, namespaces: ["default"] },
    ]);
    expect([plan.units, plan.bytes, plan.warnings]).toEqual([16, 16_000, []]);
    expect(layoutOf(last).voters).not.toContain(last.id);
    expect(await world.settle(last.cluster.rebalancer.order(copies(4), plan.id))).toMatchObject({
      status: "ordered",
    });
    await world.until(
      () => isSettled(first) && world.nodes.every((node) => shardsOf(node) === 16),
      60_000,
      "all own all",
    );
    expect(await refusal(world, first, copies(4))).toContain("unchanged: ");
  });

  test("and is warned about a lower one, which copies nothing", async () => {
    const { world, first } = await withData(3, { copies: 3 });
    for (const node of world.nodes) node.bytes = 12_000;
    await world.runFor(3_000);
    const outcome = await world.settle(first.cluster.rebalancer.plan(copies(1)));
    if (outcome.status !== "planned") throw new Error(outcome.reason);
    expect(outcome.plan).toMatchObject({ units: 16, bytes: 0, waves: 1 });
    expect(outcome.plan.warnings.join()).toContain("more than 1 with r= or w= are refused");
  });

  test("not if the disks have too little free space", async () => {
    const { world, first, last } = await withData(4, { copies: 3 });
    for (const node of world.nodes) node.bytes = 1_000_000;
    last.freeBytes = 1;
    await world.runFor(3_000);
    expect(await refusal(world, first, copies(4))).toMatch(/invalid: .* its disk has .* left: add/);
  });
});
