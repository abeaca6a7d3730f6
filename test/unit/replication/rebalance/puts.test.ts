import { beforeEach, expect, test } from "bun:test";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

let c: ReplicationCluster;
let ring: RebalancingRing;

/** Five nodes. The first three own everything. */
beforeEach(() => {
  c = new ReplicationCluster(["eu", "eu", "eu", "eu", "eu"]);
  ring = new RebalancingRing(c);
  ring.give([0, 1, 2]);
});

const holds = (index: number, key: string) => c.node(index).store.rows.has(c.key(key).id);

/** Only these take writes that are sent to them. */
function reach(...indices: readonly number[]): void {
  const ids = indices.map((index) => c.node(index).id);
  c.drop = (_, to, kind) => (kind === "write" && !ids.includes(to) ? "refuse" : "deliver");
}

test("a put needs a quorum of both the current and the next owners", async () => {
  ring.begin([2, 3, 4]);
  ring.adopt();
  const strict = { sloppy: false } as const;
  reach(1, 2);
  expect(await c.put(0, "a", "v", strict)).toMatchObject({ status: "quorum-not-reached" });
  reach(3, 4);
  expect(await c.put(0, "b", "v", strict)).toMatchObject({ status: "quorum-not-reached" });
  reach(2, 3);
  const counts = { primary: 3, fallback: 0, of: 5 };
  expect(await c.put(0, "c", "v", strict)).toMatchObject({ status: "ok", acks: counts });
});

test("a put that meets a step of a rebalance round counts nothing that it had collected before", async () => {
  ring.begin([2, 3, 4]);
  let acks = 0;
  // Two of the present owners have acknowledged it under the older layout when the third one refuses.
  c.drop = (_, to, kind) => {
    if (kind === "write" && ++acks === 2) ring.adopt(c.node(2));
    return kind === "write" && to === c.node(1).id ? "refuse" : "deliver";
  };
  expect(await c.put(0, "k", "v", { sloppy: false })).toMatchObject({ status: "ok" });
  expect([0, 2, 3, 4].filter((index) => holds(index, "k")).length).toBeGreaterThanOrEqual(3);
  expect(c.node(0).sent.filter(({ kind }) => kind === "write").length).toBeGreaterThan(2);
});

test("a conditional put whose shard goes while its condition is read is done by the new owners", async () => {
  await c.put(0, "k", "v");
  let hasMoved = false;
  c.drop = (_, __, kind) => {
    if (kind === "read" && !hasMoved) {
      hasMoved = true;
      ring.give([2, 3, 4]);
      const row = c.node(2).store.read(c.key("k"));
      if (row.state !== "record") throw new Error("no row");
      for (const i of [3, 4]) c.node(i).replication.replica.merge(c.key("k"), row.record);
    }
    return "deliver";
  };
  const outcome = await c.put(0, "k", "w", { ifMatch: { any: true }, sloppy: false });
  expect(outcome).toMatchObject({ status: "ok" });
  expect(await c.get(4, "k")).toMatchObject({ status: "ok", liveSiblings: 1 });
});

test("a put whose coordinator has become the only owner reports that one ack, not earlier ones", async () => {
  ring.begin([0]);
  ring.switch();
  ring.adopt();
  ring.end();
  ring.adopt(c.node(1), c.node(2));
  const acks = { primary: 1, fallback: 0, of: 1 };
  expect(await c.put(0, "k", "v")).toMatchObject({ status: "ok", acks });
});
