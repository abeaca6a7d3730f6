import { describe, expect, test } from "bun:test";
import { fillDisk, ReplicationCluster } from "../../../support/replication-cluster.ts";

const THREE = ["eu", "us", "ap"];

/** The node whose clock is wrong is 0, an owner of every key. */
function clockOff(): ReplicationCluster {
  const cluster = new ReplicationCluster(THREE);
  cluster.clocksOff.add(cluster.node(0).id);
  return cluster;
}

describe("an owner whose clock is wrong", () => {
  test("lets another owner coordinate", async () => {
    const cluster = clockOff();
    const put = await cluster.put(0, "k", "v");
    expect(put).toMatchObject({ status: "ok" });
    if (put.status !== "ok") return;
    expect(put.dot.actor).not.toBe(cluster.node(0).store.actorId);
    expect(cluster.node(0).sent.map(({ kind }) => kind)).toEqual(["forward"]);
  });

  test("coordinates when no other owner can be reached", async () => {
    const cluster = clockOff();
    cluster.drop = (_from, _to, kind) => (kind === "forward" ? "refuse" : "deliver");
    const put = await cluster.put(0, "k", "v");
    expect(put).toMatchObject({ status: "ok" });
    if (put.status === "ok") expect(put.dot.actor).toBe(cluster.node(0).store.actorId);
  });

  test("coordinates when the other owners' disks are full", async () => {
    const cluster = clockOff();
    for (const i of [1, 2]) fillDisk(cluster.node(i));
    const put = await cluster.put(0, "k", "v", { consistency: { level: "one" } });
    expect(put).toMatchObject({ status: "ok" });
    if (put.status === "ok") expect(put.dot.actor).toBe(cluster.node(0).store.actorId);
  });

  /** Found by the simulator (seed 1739): each put went to an owner that never responded, and had no outcome. */
  test("coordinates when all other owners are known to be silent", async () => {
    const cluster = clockOff();
    cluster.drop = () => "lose-answer";
    Object.assign(cluster.node(0).replication.peerTimes, { isSilent: () => true });
    const put = await cluster.put(0, "k", "v", { consistency: { count: 1 }, timeoutMs: 500 });
    expect(put).toMatchObject({ status: "ok", acks: { primary: 1 } });
    expect(cluster.node(0).sent.map(({ kind }) => kind)).not.toContain("forward");
  });

  test("does not coordinate a put whose forward had an unknown outcome", async () => {
    const cluster = clockOff();
    cluster.drop = (_from, _to, kind) => (kind === "forward" ? "lose-answer" : "deliver");
    const put = await cluster.put(0, "k", "v", { timeoutMs: 500 });
    expect(put).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    const dots = cluster.node(1).store.rows.get(cluster.key("k").id)?.record.siblings.length;
    expect(dots).toBe(1);
  });

  test("accepts a forwarded put: both clocks may be wrong, and one node must coordinate", async () => {
    const cluster = clockOff();
    cluster.clocksOff.add(cluster.node(1).id);
    cluster.down.add(cluster.node(2).id);
    const third = cluster.node(2).id;
    cluster.drop = (_from, to) => (to === third ? "refuse" : "deliver");
    expect(await cluster.put(1, "k", "v")).toMatchObject({ status: "ok" });
  });
});
