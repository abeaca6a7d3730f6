import { expect, test } from "bun:test";
import { formedWorld, type TestNode } from "../../../support/cluster-world.ts";

test.each([
  ["a first label", undefined, "db1", { pendingMachine: "db1" }],
  ["a removed label", "db1", undefined, { machine: "db1", pendingMachine: null }],
  ["the same label", "db1", "db1", { machine: "db1" }],
])("a member shows the layout's label after a restart with %s", async (_, before, after, shown) => {
  const labelled = (machine: string | undefined) => (machine === undefined ? {} : { machine });
  const world = await formedWorld(2, 1, { region: "eu", ...labelled(before) });
  const node = world.nodes[1] as TestNode;
  const seen = () => world.nodes[0]?.cluster.members().find(({ id }) => id === node.id);
  const { machine: _old, ...config } = node.config;
  node.config = { ...config, ...labelled(after) };
  world.restart(node);
  await world.runFor(5_000);
  const { machine, pendingMachine } = seen() ?? {};
  expect<unknown>({ machine, pendingMachine }).toEqual(shown);
});
