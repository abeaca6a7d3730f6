/** A large value arrives whole if the sender's row holds it inline, or if 0.8.0 lacks the receiver's member entry. */
import { expect, test } from "bun:test";
import { estimateWireBytes } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";
import { recordOf } from "../../../support/store-bench.ts";

const VALUE = "v".repeat(largeBytes(1).length);
const ALL = { consistency: { level: "all" } } as const;

test("a whole value in a write is written to a file before it is merged", async () => {
  const world = new LargeCluster();
  const [coordinator, ...peers] = world.positions("k").owners as [FakeNode, ...FakeNode[]];
  done(await world.putAt(coordinator, "k", VALUE, ALL));
  for (const peer of peers) expect(world.ownFile(peer, "k")?.length).toBe(VALUE.length);
});

test("a whole value in a forwarded put reaches a file at every owner", async () => {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  const [entry] = others as [FakeNode];
  done(await world.putAt(entry, "k", VALUE, ALL));
  const forward = entry.sent.find(({ kind }) => kind === "forward");
  expect(estimateWireBytes(forward?.fields ?? [])).toBeGreaterThan(VALUE.length);
  for (const owner of owners) expect(world.ownFile(owner, "k")?.length).toBe(VALUE.length);
});

test.each(["pushed", "pulled"])(
  "a whole value that anti-entropy has %s is written to a file",
  async (way) => {
    const world = new LargeCluster(["eu", "us"]);
    const [has, lacks] = world.nodes as [FakeNode, FakeNode];
    const { replica, env } = has.replication;
    replica.merge(world.key("k"), recordOf(env.hasher, 1, VALUE));
    has.store.commit();
    for (const { trees } of world.nodes) while (trees.step(100));
    const [from, to] = way === "pushed" ? [has, lacks] : [lacks, has];
    const layout = from.replication.membership.layout();
    if (layout === undefined) throw new Error("no layout");
    expect(await world.settle(from.antiEntropy.roundWith(to.id, layout), 600_000)).toBe(1);
    expect(world.ownFile(lacks, "k")?.length).toBe(VALUE.length);
    expect(lacks.sent.map(({ kind }) => kind)).not.toContain("piece");
  },
);
