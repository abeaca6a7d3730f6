import { expect, test } from "bun:test";
import { formedWorld, type TestNode } from "../../../support/cluster-world.ts";

// Regression: another voter's ballot decided the document, so the namespace was gone but its delete got 404.
test("concurrent deletes at different voters all succeed", async () => {
  const world = await formedWorld(3);
  const clusterAt = (index: number) => (world.nodes[index] as TestNode).cluster;
  const names = Array.from({ length: 24 }, (_, i) => `n${i}`);
  const create = (name: string) => clusterAt(0).createNamespace(name, { n: 3 });
  await world.settle(Promise.all(names.map(create)));
  await world.runFor(1_000);
  // Some proposers never learn that their document was accepted.
  let accepts = 0;
  world.interfere = (_from, _to, kind, isResponse) =>
    kind === "accept" && isResponse && ++accepts % 3 > 0 ? null : undefined;
  const outcomes = names.map((name, i) => clusterAt(i % 3).deleteNamespace(name));
  expect(new Set(await world.settle(Promise.all(outcomes)))).toEqual(new Set(["deleted"]));
});
