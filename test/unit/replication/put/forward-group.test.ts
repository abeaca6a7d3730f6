import { expect, test } from "bun:test";
import { HintCluster } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

test("forwarded puts share a request only if they wait for the same thing, while all owners respond", async () => {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const at = others[0] as FakeNode;
  const groupOf = async (terms: Parameters<HintCluster["putAt"]>[3] = {}) => {
    at.sent.length = 0;
    await world.putAt(at, "k", terms.deleted ? "" : "v", terms);
    expect(at.sent[0]?.kind).toBe("forward");
    return at.sent[0]?.group;
  };
  const usual = await groupOf();
  expect(usual).toBeDefined();
  expect(await groupOf()).toBe(usual);
  expect(await groupOf({ consistency: { count: 3 } })).not.toBe(usual);
  expect(await groupOf({ deleted: true, contentType: "" })).not.toBe(usual);
  world.leave(owners[2] as FakeNode);
  expect(await groupOf()).toBeUndefined();
});
