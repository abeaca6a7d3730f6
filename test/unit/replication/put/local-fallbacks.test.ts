/** `local-quorum` counts the owners of one region, so fallbacks must replace those first. */
import { describe, expect, test } from "bun:test";
import { done, HintCluster } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const LOCAL = { consistency: { level: "local-quorum" } } as const;

/** Some key whose first owner is in another region than its coordinator, which all fallbacks would be asked for first. */
function keyWith(
  world: HintCluster,
  isWanted: (owners: readonly FakeNode[], others: readonly FakeNode[]) => boolean,
): string {
  for (let i = 0; i < 200; i++) {
    const { owners, others } = world.positions(`k${i}`);
    if (isWanted(owners, others)) return `k${i}`;
  }
  throw new Error("no such key");
}

const isIn = (region: string) => (node: FakeNode) => node.replication.region === region;

describe("a put with local-quorum", () => {
  test("succeeds at the only node in reach, as one with consistency=one does", async () => {
    const world = new HintCluster();
    const text = keyWith(world, ([first]) => first !== undefined && !isIn("eu")(first));
    const alone = world.positions(text).others.find(isIn("eu")) as FakeNode;
    world.leave(...world.nodes.filter((node) => node !== alone));
    const first = done(await world.putAt(alone, text, "v", { consistency: { level: "one" } }));
    const put = done(await world.putAt(alone, text, "w", LOCAL));
    expect(put.acks).toEqual({ primary: 0, fallback: 1, of: 3 });
    // Every put continues in the same row, whatever its consistency. Otherwise contexts would grow with each one.
    expect(put.dot).toEqual({ ...first.dot, counter: first.dot.counter + 1 });
  });

  test("does not spend its last fallback on an owner that does not count", async () => {
    const world = new HintCluster(["eu", "eu", "eu", "us"]);
    const text = keyWith(world, ([first]) => first !== undefined && isIn("us")(first));
    const { owners, others } = world.positions(text);
    const [far, near, away] = owners as [FakeNode, FakeNode, FakeNode];
    world.leave(far, away);
    const put = done(await world.putAt(near, text, "v", LOCAL));
    expect(put.acks).toEqual({ primary: 1, fallback: 1, of: 3 });
    expect(world.hint(others[0] as FakeNode, text, away)).toBeDefined();
  });

  test("that repeats a stricter one counts the fallbacks for other regions", async () => {
    const world = new HintCluster();
    const again = { idempotencyKey: "0123456789abcdef", bodyDigest: "fedcba9876543210" };
    const text = keyWith(world, () => true);
    const { owners } = world.positions(text);
    const near = owners.find(isIn("eu")) as FakeNode;
    done(await world.putAt(near, text, "v", { ...again, consistency: { count: 3 } }));
    world.leave(...owners.filter((owner) => owner !== near));
    const put = done(await world.putAt(near, text, "v", { ...again, ...LOCAL }));
    expect(put.acks).toEqual({ primary: 1, fallback: 2, of: 3 });
  });

  test("is also kept for an owner of another region, once it has succeeded", async () => {
    const world = new HintCluster();
    const text = keyWith(world, () => true);
    const { owners } = world.positions(text);
    const near = owners.find(isIn("eu")) as FakeNode;
    const far = owners.find(isIn("us")) as FakeNode;
    world.leave(far);
    done(await world.putAt(near, text, "v", LOCAL));
    await world.clock.run(world.clock.monotonicMs() + 100);
    expect(world.hints(text).map((hint) => hint.split(" for ")[1])).toEqual([
      String(world.nodes.indexOf(far)),
    ]);
  });
});
