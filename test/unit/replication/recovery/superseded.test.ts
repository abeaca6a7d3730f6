import { describe, expect, test } from "bun:test";
import type { MessageHandler } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

const FIVE = ["r1", "r2", "r3", "r4", "r5"];

/** Holds the node's writes back until `open`. */
function gate(node: FakeNode, hold: "request" | "answer"): { open: () => void } {
  let open = (): void => undefined;
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  const write = node.handlers.write as MessageHandler;
  Object.assign(node.handlers, {
    write: async (...args: Parameters<MessageHandler>) => {
      if (hold === "request") await opened;
      const response = await write(...args);
      if (hold === "answer") await opened;
      return response;
    },
  });
  return { open };
}

describe("a database that is gone", () => {
  // Five copies, W = 3. A acknowledges, loses its disk and rebuilds from B, C and D, which lack the write. If its ack
  // counted with B's later one and the coordinator's, a strict read of A, C and D would miss the write.
  test("does not count to W with an earlier ack, once a co-owner that knows of the loss acknowledges", async () => {
    const cluster = new ReplicationCluster(FIVE, 5, { rebuilding: [0] });
    const [a, b] = [cluster.node(0), cluster.node(1)];
    const acknowledged = gate(a, "answer");
    const underWay = gate(b, "request");
    const away = [cluster.node(2).id, cluster.node(3).id];
    cluster.drop = (_from, to, kind) =>
      kind === "write" && away.includes(to) ? "silence" : "deliver";
    const put = cluster
      .node(4)
      .coordinator.put(cluster.putRequest("k", "v", { timeoutMs: 2_000, sloppy: false }));
    await cluster.clock.runUntil(() => a.store.rows.size === 1, 1_000, "the write at A");

    a.store.rows.clear();
    await cluster.settle(recoveryWorker(a.replication).step());
    expect(a.replication.rebuild.any).toBe(false);
    expect(a.store.rows.size).toBe(0);

    acknowledged.open();
    underWay.open();
    const outcome = await cluster.settle(put);
    expect(outcome).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    expect(outcome.status === "quorum-not-reached" && outcome.acks.primary).toBe(2);
    expect(cluster.node(4).replication.counters.actorsSuperseded).toBe(1);
  });

  test("is durably known to a co-owner before that one shows its rows", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap"], 3, { rebuilding: [0] });
    const [a, b] = [cluster.node(0), cluster.node(1)];
    const before = b.replication.actors.generationOf(a.id);
    await cluster.settle(recoveryWorker(a.replication).step());
    const { generation } = a.replication.actors.own;
    expect(generation).toBeGreaterThan(before);
    expect(b.replication.actors.generationOf(a.id)).toBe(generation);
    expect(b.store.meta.get(`actor-of/${a.id}`)).toBeDefined();
    expect(a.sent.map(({ kind }) => kind)).toEqual(["introduce", "scan", "introduce", "scan"]);
  });

  test("relearns the other databases from the peers that it asks", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap"], 3, { rebuilding: [0] });
    const third = cluster.node(2).replication.actors;
    third.raise();
    cluster.node(1).replication.actors.learn(cluster.node(2).id, third.own);
    cluster.drop = (_from, to) => (to === cluster.node(2).id ? "refuse" : "deliver");
    const a = cluster.node(0);
    await cluster.settle(recoveryWorker(a.replication).step());
    expect(a.replication.actors.generationOf(cluster.node(2).id)).toBe(third.own.generation);
  });

  test("a lost row also invalidates earlier acks", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap"]);
    await cluster.put(1, "k", "v", { consistency: { level: "all" } });
    const a = cluster.node(0);
    const before = a.replication.actors.own.generation;
    a.store.unreadable.add(cluster.key("k").id);
    await cluster.get(0, "k");
    await cluster.settle(recoveryWorker(a.replication).step());
    expect(a.replication.rebuild.anyRow).toBe(false);
    expect(a.replication.actors.own.generation).toBe(before + 1);
    expect(cluster.node(2).replication.actors.generationOf(a.id)).toBe(before + 1);
    expect(a.replication.counters.rowsRecovered).toBe(1);
  });
});
