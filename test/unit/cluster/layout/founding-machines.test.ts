/** How a new cluster takes the machine labels of its first nodes. */
import { describe, expect, test } from "bun:test";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { ClusterWorld, type TestNode } from "../../../support/cluster-world.ts";

const founders = [0, 1, 2].map((index) => `http://node-${index}:7071`);

async function formed(world: ClusterWorld): Promise<LayoutDocument> {
  const isReady = ({ cluster }: TestNode) => !cluster.refusesWrites();
  await world.until(() => world.nodes.every(isReady), 60_000, "the cluster forms");
  await world.runFor(5_000);
  return world.nodes[0]?.cluster.layout()?.document as LayoutDocument;
}

describe("nodes with labels", () => {
  test.each([
    ["--founders", { join: [], founders }],
    ["--join", {}],
  ])("and %s form a cluster on machines, without a rebalance", async (_, config) => {
    const world = new ClusterWorld();
    const labels = ["a", "b", "c", "a", "a", "a"];
    for (const machine of labels) {
      world.add({ ...config, machine, region: "eu", bootstrapExpect: labels.length });
    }
    const document = await formed(world);
    expect(document.members.map(({ machine }) => `${machine}`)).toEqual(labels);
    expect([document.change, document.relabelling]).toEqual([null, undefined]);
    for (const nodes of [document.voters, ...(document.assignments["default"] ?? [])]) {
      const members = document.members.filter(({ id }) => nodes.includes(id));
      expect(members.map(({ machine }) => `${machine}`).sort()).toEqual(["a", "b", "c"]);
    }
  });
});
