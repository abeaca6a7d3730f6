/** An owner is wrongly believed down. Its response makes the quorum reachable again. */
import { describe, expect, test } from "bun:test";
import type { MessageHandler } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

const ALL = { consistency: { level: "all" } } as const;

/** Longer than patience, which is 150 ms here, and far within the request's time. */
const SLOW_MS = 400;

function slowDown(cluster: ReplicationCluster, node: FakeNode, kind: "write" | "read"): void {
  const act = node.handlers[kind] as MessageHandler;
  Object.assign(node.handlers, {
    [kind]: async (...args: Parameters<MessageHandler>) => {
      await new Promise<void>((resolve) => {
        cluster.clock.after(SLOW_MS, resolve);
      });
      return act(...args);
    },
  });
}

describe("with one owner believed down by mistake, and another one slow", () => {
  test("a put that needs all is not given up when the first has responded", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap"]);
    cluster.down.add(cluster.node(1).id);
    slowDown(cluster, cluster.node(2), "write");
    expect(await cluster.put(0, "k", "v", ALL)).toMatchObject({
      status: "ok",
      acks: { primary: 3 },
    });
  });

  test("nor is a get", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap"]);
    await cluster.put(0, "k", "v", ALL);
    cluster.down.add(cluster.node(1).id);
    slowDown(cluster, cluster.node(2), "read");
    expect(await cluster.get(0, "k", ALL)).toMatchObject({ status: "ok", acks: { primary: 3 } });
  });
});
