/** When a node reports, during a relabelling, that the owners have its earlier writes. */
import { expect, test } from "bun:test";
import { partitionOf } from "../../../../src/core/base/key.ts";
import { movedOf } from "../../../../src/core/layout/layout.ts";
import { handoffWorker } from "../../../../src/replication/handoff/handoff.ts";
import { done, HintCluster } from "../../../support/hint-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

function world() {
  const c = new HintCluster(["eu", "eu", "eu", "eu"]);
  const ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
  const relabel = (): void => {
    const version = ring.document.version + 1;
    const change = { moved: version, leaving: [], isPaused: false, round: null };
    ring.decideOther({ change, relabelling: { since: version } });
    ring.adopt();
  };
  const hasDelivered = ({ shardTransfer }: FakeNode): boolean =>
    shardTransfer.worker.work().deliveredUnder === movedOf(ring.document);
  return { c, ring, relabel, hasDelivered };
}

function buildTrees({ trees }: FakeNode): void {
  while (trees.step(1_000));
}

test("a hint is delivered once enough owners have it, although its table is never empty", async () => {
  const { c, relabel, hasDelivered } = world();
  const fallback = c.node(3);
  const handoff = handoffWorker(
    fallback.replication,
    undefined,
    fallback.shardTransfer.earlierHints,
  );
  const pass = async (): Promise<void> => {
    await c.clock.run(c.clock.monotonicMs() + 20_000);
    for (let steps = 0; steps < 4; steps++) await c.settle(handoff.step());
  };
  buildTrees(fallback);
  c.leave(c.node(1), c.node(2));
  done(await c.putAt(c.node(0), "k", "v"));
  relabel();
  await pass();
  expect(hasDelivered(fallback)).toBe(false);
  expect(fallback.shardTransfer.worker.work().obstacles).toMatchObject([{ cause: "hints" }]);
  const [target] = fallback.replication.hints.targets(c.key("k"));
  c.comeBack(c.node(target === c.node(1).id ? 2 : 1));
  await pass();
  expect([hasDelivered(fallback), c.hints("k").length]).toEqual([true, 1]);
  // A pass proves nothing about the hints that came after it.
  relabel();
  expect(hasDelivered(fallback)).toBe(false);
});

test("orphaned rows are not delivered while the Merkle trees may hide them", async () => {
  const { c, ring, relabel, hasDelivered } = world();
  const former = c.node(0);
  done(await c.putAt(former, "k", "v"));
  const { partitions, assignments } = ring.document;
  const others = [1, 2, 3].map((index) => c.node(index).id);
  const lost = partitionOf(c.key("k").hash, partitions);
  const owners = (assignments["default"] ?? []).map((kept, at) => (at === lost ? others : kept));
  ring.decideOther({ assignments: { default: owners } });
  relabel();
  expect([former.shardTransfer.worker.work().orphanedRows, hasDelivered(former)]).toEqual([
    0,
    false,
  ]);
  buildTrees(former);
  expect(hasDelivered(former)).toBe(false);
  for (const worker of former.shardTransfer.workers) await c.settle(worker.step(), 600_000);
  expect(hasDelivered(former)).toBe(true);
});
