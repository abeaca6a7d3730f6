/** Puts under a condition that race for one key. */
import { describe, expect, test } from "bun:test";
import type { PutDone } from "../../../../src/replication/replica/requests.ts";
import { HintCluster } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const CREATE = { ifNoneMatch: { any: true } } as const;

async function race(
  world: HintCluster,
  node: FakeNode,
  options: Parameters<HintCluster["putRequest"]>[2],
): Promise<readonly string[]> {
  const puts = ["one", "two", "three"].map((value) =>
    node.coordinator.put(world.putRequest("k", value, options)),
  );
  const outcomes = await world.settle(Promise.all(puts));
  return outcomes.map(({ status }) => status);
}

const ONE_WINS = ["ok", "precondition-failed", "precondition-failed"];

describe("of clients that race under one condition at one node, one alone wins", () => {
  test("when they create a key", async () => {
    const world = new HintCluster(["eu", "us", "ap"]);
    const [a] = world.positions("k").owners as [FakeNode];
    expect(await race(world, a, CREATE)).toEqual(ONE_WINS);
  });

  test("when they replace one value", async () => {
    const world = new HintCluster(["eu", "us", "ap"]);
    const [a] = world.positions("k").owners as [FakeNode];
    const { etag } = (await world.putAt(a, "k", "zero")) as PutDone;
    expect(await race(world, a, { ifMatch: { tags: [etag] } })).toEqual(ONE_WINS);
  });

  test("when the second arrives while the first waits for the disk", async () => {
    const world = new HintCluster(["eu", "us", "ap"]);
    const [a] = world.positions("k").owners as [FakeNode];
    a.store.autoCommit = false;
    const puts = [];
    for (const value of ["one", "two"]) {
      puts.push(a.coordinator.put(world.putRequest("k", value, CREATE)));
      await world.clock.run(world.clock.monotonicMs() + 1_000);
    }
    a.store.autoCommit = true;
    a.store.commit();
    const outcomes = await world.settle(Promise.all(puts));
    expect(outcomes.map(({ status }) => status)).toEqual(["ok", "precondition-failed"]);
  });

  test("at a fallback, too", async () => {
    const world = new HintCluster();
    const { owners, others } = world.positions("k");
    const [fallback] = others as [FakeNode];
    world.leave(...owners);
    const { etag } = (await world.putAt(fallback, "k", "zero")) as PutDone;
    expect(await race(world, fallback, { ifMatch: { tags: [etag] } })).toEqual(ONE_WINS);
  });
});

test("an owner that is behind checks once: what its own read repairs is no conflict", async () => {
  const world = new HintCluster(["eu", "us", "ap"]);
  const [a, b] = world.positions("k").owners as [FakeNode, FakeNode];
  world.also = (_from, to) => (to === a.id ? "refuse" : "deliver");
  const { etag } = (await world.putAt(b, "k", "zero")) as PutDone;
  world.also = () => "deliver";
  const put = await world.putAt(a, "k", "one", { ifMatch: { tags: [etag] } });
  expect(put).toMatchObject({ status: "ok", liveSiblings: 1 });
  expect(a.sent.filter(({ kind }) => kind === "read")).toHaveLength(1);
});

describe("where others write the key all the time", () => {
  test("a put that only requires it to exist is stored", async () => {
    const world = new HintCluster(["eu", "us", "ap"]);
    const [a] = world.positions("k").owners as [FakeNode];
    await world.putAt(a, "k", "zero");
    let isOver = false;
    const write = (): void => {
      if (isOver) return;
      void a.coordinator.put(world.putRequest("k", "blind"));
      world.clock.after(1, write);
    };
    write();
    const put = await world.putAt(a, "k", "one", { ifMatch: { any: true }, timeoutMs: 100 });
    isOver = true;
    expect(put).toMatchObject({ status: "ok", liveSiblings: 1 });
    expect(a.sent.filter(({ kind }) => kind === "read")).toHaveLength(1);
  });

  test("one that requires it to be unchanged is refused", async () => {
    const world = new HintCluster(["eu", "us", "ap"]);
    const [a] = world.positions("k").owners as [FakeNode];
    const { etag } = (await world.putAt(a, "k", "zero")) as PutDone;
    const put = a.coordinator.put(world.putRequest("k", "one", { ifMatch: { tags: [etag] } }));
    void a.coordinator.put(world.putRequest("k", "blind"));
    expect(await world.settle(put)).toMatchObject({ status: "precondition-failed" });
  });
});
